// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A sample is one repetition of a workload on one side.
type sample struct {
	engine, broker float64       // CPU time per record in µs
	compilers      float64       // the same for the engine's JIT compilers, which are not part of its time
	took           time.Duration // wall-clock time
	peak           int64         // the engine's peak resident bytes so far
}

func (s sample) total() float64 { return s.engine + s.broker }

// A contender is a side's running program, with its samples.
type contender struct {
	side    rig.Side
	node    *rig.Broker
	program *rig.Process
	adm     *kadm.Client
	client  *kgo.Client
	data    string // the program's directory
	samples []sample
}

// startContender starts a side's program, which is idle until it gets a command.
func (b *bench) startContender(ctx context.Context, w workload, s rig.Side) (c *contender, err error) {
	b.runs++
	c = &contender{side: s, node: b.nodes[s.Broker], data: filepath.Join(b.dir, fmt.Sprintf("app-%d", b.runs))}
	if c.program, err = rig.Launch(ctx, c.data+".log", b.command(s, w, c.data)...); err != nil {
		return nil, err
	}
	if c.client, err = kgo.NewClient(kgo.SeedBrokers(c.node.Addr)); err != nil {
		return nil, errors.Join(fmt.Errorf("open a client: %w", err), c.program.Stop())
	}
	c.adm = kadm.NewClient(c.client)
	return c, nil
}

func (c *contender) close() error {
	c.client.Close()
	return errors.Join(c.program.Stop(), os.RemoveAll(c.data))
}

// remove deletes the topics and the state of the application id.
func (c *contender) remove(ctx context.Context, id string) error {
	return errors.Join(rig.DeleteTopicsOf(ctx, c.client, id), os.RemoveAll(filepath.Join(c.data, id)))
}

// repetition adds a sample. It runs the topology once over the whole input, as the application id, which is also the
// name of the output topic.
func (c *contender) repetition(ctx context.Context, w workload, id string) (err error) {
	defer context.AfterFunc(ctx, func() { _ = c.program.Kill() })() // ends a request that hangs
	if err := rig.CreateTopics(ctx, c.adm, nil, id); err != nil {
		return err
	}
	if c.side.Engine == rig.Flink { // like compiling a Go program, planning a query is not measured
		if err := c.program.Request(fmt.Sprintf("plan %s %s %s", id, w.topology, w.input.prefix()), "planned"); err != nil {
			return err
		}
	}
	ballast, err := rig.NewBallast(c.data+"-ballast", min(w.records()*(100+recordOverhead), 256<<20))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, ballast.Remove()) }()
	meter, begin := rig.Meter{Engine: c.program.PID(), Broker: c.node.PID}, time.Now()
	if err := errors.Join(ballast.Shrink(c.ballastLeft(0, 0)), meter.Start()); err != nil {
		return err
	}
	if err := c.run(ctx, w, id, ballast); err != nil {
		return err
	}
	engine, broker, err := meter.Stop()
	if err != nil {
		return err
	}
	c.samples = append(c.samples, sample{
		engine: rig.PerRecord(engine.CPU, w.records()), broker: rig.PerRecord(broker.CPU, w.records()),
		compilers: rig.PerRecord(engine.Compilers, w.records()), took: time.Since(begin), peak: engine.Peak,
	})
	return c.program.Request("stop", "stopped")
}

const (
	// recordOverhead is the size in bytes that a record adds to a batch besides its value: the key, lengths and deltas.
	recordOverhead = 19
	// ballastLead is the share of a ballast that is freed ahead of the committed records.
	ballastLead = 0.25
	// ballastAhead is how early the ballast is freed for a side that runs as fast as in its last repetition.
	ballastAhead = 300 * time.Millisecond
)

// ballastLeft returns the fraction of the ballast to keep when the given fraction of the records is committed. Going by
// commits alone would free it too late: a short run writes most results before its first commit, and Kafka Streams
// sometimes commits only at the end.
func (c *contender) ballastLeft(committed float64, elapsed time.Duration) float64 {
	freed := committed + ballastLead
	if n := len(c.samples); n > 0 {
		freed = max(freed, (elapsed+ballastAhead).Seconds()/c.samples[n-1].took.Seconds())
	}
	return max(0, 1-freed)
}

// pollInterval is how often the committed offsets are fetched. The end of a run is detected up to this much late, and
// each poll costs the broker a request.
const pollInterval = 25 * time.Millisecond

// run starts the application, and shrinks the ballast until the application has processed all input. Flink responds to
// the command only then. The other engines have then committed the ends of all topics that they read.
func (c *contender) run(ctx context.Context, w workload, id string, ballast *rig.Ballast) (err error) {
	response := make(chan error, 1)
	go func() { response <- c.program.Request("run "+id, "running") }()
	defer func() {
		if err != nil {
			_ = c.program.Kill()
		}
		err = errors.Join(<-response, err)
	}()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for begin := time.Now(); ; {
		committed, done, err := c.progress(ctx, w, id)
		if c.side.Engine == rig.Flink {
			done = len(response) > 0
		}
		if err := errors.Join(err, c.program.Err(), ballast.Shrink(c.ballastLeft(committed, time.Since(begin)))); err != nil || done {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%.0f%% of the input is committed: %w", 100*committed, ctx.Err())
		case <-poll.C:
		}
	}
}

// progress returns the committed fraction of the input, and whether the repartition topics are committed to their ends
// as well. No record can then be in flight: the ends are read after the offsets, and a commit follows the output of the
// records that it covers.
func (c *contender) progress(ctx context.Context, w workload, id string) (fraction float64, done bool, err error) {
	committed, err := c.adm.FetchOffsets(ctx, id)
	if err != nil {
		return 0, false, fmt.Errorf("fetch the offsets of %s: %w", id, err)
	}
	records := 0
	committed.Each(func(o kadm.OffsetResponse) {
		if o.Topic == w.input.topic() || o.Topic == w.second.topic() {
			records += int(max(0, o.At))
		}
	})
	if records < w.records() {
		return float64(records) / float64(w.records()), false, nil
	}
	topics, err := rig.TopicsOf(ctx, c.client, id)
	topics = slices.DeleteFunc(topics, func(name string) bool { return name == id || strings.HasSuffix(name, "-changelog") })
	if err != nil || len(topics) == 0 {
		return 1, true, err
	}
	ends, err := c.adm.ListEndOffsets(ctx, topics...)
	if err != nil {
		return 1, false, fmt.Errorf("list the ends of the topics of %s: %w", id, err)
	}
	done = true
	ends.Each(func(end kadm.ListedOffset) {
		done = done && end.Err == nil && max(0, committed[end.Topic][end.Partition].At) >= end.Offset
	})
	return 1, done, nil
}
