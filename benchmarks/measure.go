// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A sample is one repetition of one side.
type sample struct {
	app, broker time.Duration // CPU time
	compilers   time.Duration // CPU time of the application's JIT compilers, not included in app
	took        time.Duration // wall-clock time
	records     int
	rate        float64 // records per second; see commitProgress.rateSince
	appPeak     int64   // peak resident bytes so far
	brokerPeak  int64
}

// perRecord converts a CPU time to microseconds per record.
func (s sample) perRecord(d time.Duration) float64 {
	return float64(d.Microseconds()) / float64(s.records)
}

// A contender is a side's running program, with its samples.
type contender struct {
	side    side
	node    *node
	program *process
	adm     *kadm.Client
	client  *kgo.Client
	data    string
	samples []sample
	written int      // records in the output that was checked
	ballast *ballast // of the current repetition, or nil

	launched time.Time
}

// startContender starts a side's program, which is idle until it gets a command. If the program embeds its broker,
// startContender also loads the inputs into that broker.
func (b *bench) startContender(ctx context.Context, w workload, s side) (*contender, error) {
	b.runs++
	data := filepath.Join(b.dir, fmt.Sprintf("app-%d", b.runs))
	n := b.nodes[s.on]
	if s.on == inside {
		n = &node{name: inside, dir: data + "-broker"}
	}
	c := &contender{side: s, node: n, data: data, launched: time.Now()}
	var err error
	if c.program, err = launch(ctx, data+".log", s.argv(b, s, w, n, data)...); err != nil {
		return nil, err
	}
	if s.on == inside {
		if n.addr, err = c.program.listening(); err == nil {
			err = fill(ctx, n.addr, w)
		}
		if err != nil {
			return nil, errors.Join(err, c.program.stop())
		}
	}
	if c.client, err = kgo.NewClient(kgo.SeedBrokers(n.addr)); err != nil {
		return nil, errors.Join(fmt.Errorf("open a client: %w", err), c.program.stop())
	}
	c.adm = kadm.NewClient(c.client)
	return c, nil
}

func (c *contender) close() error {
	c.client.Close()
	err := c.program.stop()
	for _, dir := range []string{c.data, c.data + "-broker"} {
		if rm := os.RemoveAll(dir); err == nil && rm != nil {
			err = fmt.Errorf("remove stores: %w", rm)
		}
	}
	return err
}

// repetition runs the topology once over the whole input, as application id with
// an output topic of the same name.
func (c *contender) repetition(ctx context.Context, w workload, id string) error {
	if err := create(ctx, c.adm, id); err != nil {
		return err
	}
	if err := c.timed(ctx, w, w.input.topic(), id, func() error { return c.program.request("run "+id+" "+id, "running") }); err != nil {
		return err
	}
	return c.program.request("stop", "stopped")
}

const (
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

// repetitionWithBallast calls repetition with a [ballast] as large as the input, which shrinks ahead of the output.
func (c *contender) repetitionWithBallast(ctx context.Context, w workload, id string) (err error) {
	if c.ballast, err = newBallast(c.data+"-ballast", min(w.input.bytes()+w.table.bytes(), 256<<20)); err != nil {
		return err
	}
	defer func() { err, c.ballast = errors.Join(err, c.ballast.remove()), nil }()
	if err := c.ballast.shrink(c.ballastLeft(0, 0)); err != nil {
		return err
	}
	return c.repetition(ctx, w, id)
}

// timed adds a sample of the resources used from the call of start until application id has committed the workload's
// records.
func (c *contender) timed(ctx context.Context, w workload, topic, id string, start func() error) error {
	before, err := c.used()
	if err != nil {
		return err
	}
	begin := time.Now()
	if err := start(); err != nil {
		return err
	}
	rate, err := c.untilDone(ctx, w, topic, id)
	if err != nil {
		return err
	}
	after, err := c.used()
	if err != nil {
		return err
	}
	c.samples = append(c.samples, sample{
		app: after[0].cpu - before[0].cpu, broker: after[1].cpu - before[1].cpu, records: w.records(), rate: rate,
		compilers: after[0].compilers - before[0].compilers, took: time.Since(begin), appPeak: after[0].peak, brokerPeak: after[1].peak,
	})
	return nil
}

// used returns the resources that the program and its broker have used so far. An embedded broker counts as part of the
// program.
func (c *contender) used() (both [2]usage, err error) {
	if both[0], err = used(c.program.cmd.Process.Pid); err == nil && c.node.pid != 0 {
		both[1], err = used(c.node.pid)
	}
	return both, err
}

// pollInterval is how often the committed offsets are fetched. The end of a run is detected up to this much late, and
// each poll costs the broker a request.
const pollInterval = 25 * time.Millisecond

// untilDone waits until the group's committed offsets have reached the end of the input topic and of the table. It
// returns the records per second since the first commit.
func (c *contender) untilDone(ctx context.Context, w workload, topic, group string) (rate float64, err error) {
	ask := time.NewTicker(pollInterval)
	defer ask.Stop()
	start := time.Now()
	var first commitProgress
	for {
		committed, err := c.adm.FetchOffsets(ctx, group)
		if err != nil {
			return 0, fmt.Errorf("ask for the offsets of %s: %w", group, err)
		}
		var sum int64
		committed.Each(func(o kadm.OffsetResponse) {
			if first, _, _ := strings.Cut(o.Topic, "."); o.Topic == topic || first == topic || o.Topic == w.table.topic() {
				sum += max(0, o.At)
			}
		})
		if err := c.ballast.shrink(c.ballastLeft(float64(sum)/float64(w.records()), time.Since(start))); err != nil {
			return 0, err
		}
		done := sum >= int64(w.records())
		if done && w.query != nil {
			if done, err = c.drained(ctx, group, committed); err != nil {
				return 0, err
			}
		}
		switch now := (commitProgress{sum, time.Since(start)}); {
		case done:
			return now.rateSince(first), nil
		case first.records == 0 && w.query == nil: // with repartition topics, the input's offsets do not show the real progress
			first = now
		}
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("%s, %s: %d of %d records are done: %w", c.side, w.name, sum, w.records(), ctx.Err())
		case <-c.program.lines:
			return 0, c.program.exitError()
		case <-ask.C:
		}
	}
}

// A commitProgress is the number of records that a run has committed at some time after its start.
type commitProgress struct {
	records int64
	after   time.Duration
}

// rateSince returns the records per second since the first commit. If the first commit came after half of the records
// or half of the time, the rest was mostly waiting for the last commit, so the rate covers the whole run.
func (p commitProgress) rateSince(first commitProgress) float64 {
	if first.records == 0 || first.records >= p.records/2 || first.after > p.after/2 {
		first = commitProgress{}
	}
	return float64(p.records-first.records) / (p.after - first.after).Seconds()
}

// drained reports whether the committed offsets have reached the ends of the application's repartition topics. No
// record can then be in flight: the ends are read after the offsets, and a commit follows the output of the records
// that it covers.
func (c *contender) drained(ctx context.Context, id string, committed kadm.OffsetResponses) (bool, error) {
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client) // kadm may return a cached list
	if err != nil {
		return false, fmt.Errorf("list topics: %w", err)
	}
	var between []string
	for _, t := range all.Topics {
		if name := *t.Topic; strings.HasPrefix(name, id+"-") && !strings.HasSuffix(name, "-changelog") {
			between = append(between, name)
		}
	}
	if len(between) == 0 {
		return true, nil
	}
	ends, err := c.adm.ListEndOffsets(ctx, between...)
	if err != nil {
		return false, fmt.Errorf("ask for the ends of the topics of %s: %w", id, err)
	}
	done := true
	ends.Each(func(end kadm.ListedOffset) {
		done = done && end.Err == nil && max(0, committed[end.Topic][end.Partition].At) >= end.Offset
	})
	return done, nil
}
