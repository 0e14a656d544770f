// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A trial measures one job on one side, in one process.
type trial struct {
	*group
	job     job
	side    rig.Side
	broker  *broker
	data    string // the program's directory
	program *rig.Process

	// These belong to the current run.
	feed    *feed
	checker *checker
}

// measure executes the runs, and returns a row for each measured phase. It returns no rows if any result was wrong.
func (t *trial) measure(ctx context.Context, runs []run) (rows []row, err error) {
	var feeds []*feed
	defer func() {
		if t.program != nil {
			err = errors.Join(err, t.program.Stop(), os.RemoveAll(t.data))
		}
		for _, f := range feeds { // only now, since a running program fails without its topics
			err = errors.Join(err, f.close(ctx))
		}
	}()
	for i, r := range runs {
		if t.feed, err = newFeed(ctx, t.broker.Addr, fmt.Sprintf("%s.%s.%d", strings.ReplaceAll(t.job.name, "-", ""), t.side.Name, i)); err != nil {
			return nil, err
		}
		feeds = append(feeds, t.feed)
		measured, err := t.execute(ctx, r)
		if err != nil {
			return nil, err
		}
		rows = append(rows, measured...)
	}
	return rows, nil
}

// execute starts the application of a run, and feeds it all phases.
func (t *trial) execute(ctx context.Context, r run) (rows []row, err error) {
	events, want := t.input(t.job, r)
	t.checker = newChecker(want)
	if err := t.feed.table(ctx, t.job.customers, t.start.Add(-time.Hour).UnixMilli()); err != nil {
		return nil, err
	}
	if t.program == nil {
		t.program, err = rig.Launch(ctx, t.data+".log", t.command(t.side.Engine, t.job.name, t.broker.Addr, t.feed.id, t.data, r.grace)...)
	} else {
		err = t.program.Request(fmt.Sprintf("restart %s %d", t.feed.id, r.grace), "ok")
	}
	if err != nil {
		return nil, err
	}
	stop, err := t.readResults(ctx)
	if err != nil {
		return nil, err
	}
	defer stop()
	for _, p := range r.phases {
		x, err := t.phase(ctx, p, events[:p.records])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.name(), err)
		}
		t.Logf("%s, %s, %s: %s", t.job.name, t.side, p.name(), x.figures())
		if events = events[p.records:]; p.load != "" {
			rows = append(rows, x)
		}
	}
	return rows, nil
}

// readResults passes the committed results to the checker until stop is called.
func (t *trial) readResults(ctx context.Context) (stop func(), err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(t.broker.Addr), kgo.ConsumeTopics(t.feed.id+"-results"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	var reader sync.WaitGroup
	reader.Go(func() {
		for ctx.Err() == nil {
			fetches, now := client.PollFetches(ctx), time.Now() // the client retries after errors
			if fetches.IsClientClosed() {
				return
			}
			fetches.EachRecord(func(r *kgo.Record) { t.checker.add(r.Key, r.Value, now) })
		}
	})
	return func() {
		client.Close()
		reader.Wait()
	}, nil
}

// phase feeds a phase, waits for its results, and returns its figures.
func (t *trial) phase(ctx context.Context, p phase, events []event) (row, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Limit)
	defer cancel()
	m := &meter{Meter: rig.Meter{Engine: t.program.PID(), Broker: t.broker.PID}, program: t.program}
	if t.Profiles != "" && t.side.IsMillrace() && p.load != "" {
		load := strings.NewReplacer(" records/s", "", ",", "", " ", "-").Replace(p.load)
		m.profile = filepath.Join(t.Profiles, t.job.name+"-"+load+"-"+t.side.Name)
	}
	want := t.checker.want
	x := row{job: t.job.name, load: p.load, side: t.side, records: p.records, results: want.dueBefore(p.to) - want.dueBefore(p.from+p.settle)}
	measure := t.flow
	if p.rate == 0 {
		measure = t.backlog
	}
	err := measure(ctx, p, events, m, &x)
	return x, err
}

// flow measures a flow from the end of its settling to its last record.
func (t *trial) flow(ctx context.Context, p phase, events []event, m *meter, x *row) (err error) {
	x.records -= int(p.settle) * p.rate / 1000
	var (
		control sync.WaitGroup
		share   time.Duration
		failed  error
	)
	control.Go(func() { share, failed = t.broker.producerShare(ctx, t.feed.id, p, events) })
	defer func() {
		control.Wait()
		x.producer, err = rig.PerRecord(share, x.records), errors.Join(err, failed)
		x.broker -= x.producer
	}()
	sends, err := t.feed.flow(ctx, p, events, m.start)
	if err != nil {
		return err
	}
	if err := errors.Join(m.stop(x), t.feed.tick(ctx, p.to), t.await(ctx, p, nil)); err != nil {
		return err
	}
	latencies := t.checker.latencies(p.from+p.settle, p.to-margin, sends)
	x.p50, x.p99 = rig.Percentile(latencies, 50), rig.Percentile(latencies, 99)
	return nil
}

// backlog measures from the commit of a backlog to its last result.
func (t *trial) backlog(ctx context.Context, p phase, events []event, m *meter, x *row) (err error) {
	var ballast *rig.Ballast
	defer func() {
		if ballast != nil {
			err = errors.Join(err, ballast.Remove())
		}
	}()
	err = t.feed.backlog(ctx, p, events, func() (err error) {
		if ballast, err = rig.NewBallast(t.data+".ballast", min(len(events)*400, 400<<20)); err != nil {
			return err
		}
		return m.start()
	})
	if err != nil {
		return err
	}
	if err := t.await(ctx, p, ballast); err != nil {
		return err
	}
	return m.stop(x)
}

// await waits until all results that are due by the end of a phase have arrived. It frees the ballast, which may be
// nil, ahead of them.
func (t *trial) await(ctx context.Context, p phase, ballast *rig.Ballast) error {
	first, last := t.checker.want.dueBefore(p.from), t.checker.want.dueBefore(p.to-margin)
	poll, tick := time.NewTicker(20*time.Millisecond), time.NewTicker(500*time.Millisecond)
	defer poll.Stop()
	defer tick.Stop()
	for {
		n, err := t.checker.progress()
		if err := errors.Join(err, t.program.Err()); err != nil || n >= last {
			return err
		}
		if err := ballast.Shrink(0.6 - float64(n-first)/float64(max(1, last-first))); err != nil {
			return err
		}
		select {
		case <-poll.C:
		case <-tick.C:
			if err := t.feed.tick(ctx, p.to); err != nil && ctx.Err() == nil {
				return err
			}
		case <-ctx.Done():
			return fmt.Errorf("result %d of %d has not arrived: %w", n+1, last, ctx.Err())
		}
	}
}
