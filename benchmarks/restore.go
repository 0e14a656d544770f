// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A restoreResult is a side's cost of restoring deleted state from the changelog: the cost of a start until all tasks
// run, minus the cost of the same start with the state in place.
type restoreResult struct {
	side, on string
	keys     int
	mixed    bool          // the keys are shuffled in the changelog
	start    time.Duration // time of a start with the state in place, mostly spent joining the group
	took     time.Duration // extra time of a start without the state
	app      time.Duration // extra CPU time
	broker   time.Duration
}

func (x restoreResult) order() string {
	if x.mixed {
		return "mixed"
	}
	return "in order"
}

// restores measures the restore of a count of a million keys, in order and shuffled. With -all it adds 20 million keys.
func (b *bench) restores(ctx context.Context, r *report) error {
	type size struct {
		keys  float64
		mixed bool
	}
	sizes := []size{{1e6, false}, {1e6, true}}
	if b.long {
		sizes = append(sizes, size{20e6, true})
	}
	for _, size := range sizes {
		keys := int(size.keys * b.scale)
		w := workload{name: "restore", topology: "count", folded: true, stores: "rocksdb"}
		for i, s := range b.sidesFor(w) {
			// Each side has its own topic, because the check appends to it.
			in := input{records: keys, keys: keys, every: 10, step: time.Millisecond, once: !size.mixed, full: size.mixed, from: time.Duration(i) * time.Millisecond}
			w.input = in
			if err := load(ctx, b.nodes[s.on].addr, in); err != nil {
				return err
			}
			if err := b.restore(ctx, w, s, r); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *bench) restore(ctx context.Context, w workload, s side, r *report) (err error) {
	c, err := b.startContender(ctx, w, s)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	id := fmt.Sprintf("restore-%d", b.runs)
	if err := c.repetition(ctx, w, id); err != nil {
		return err
	}
	var with restartCost
	for range 2 { // the first restart includes one-off work
		if with, err = c.restart(ctx, id); err != nil {
			return err
		}
		if err := c.program.request("stop", "stopped"); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(filepath.Join(c.data, id)); err != nil {
		return fmt.Errorf("remove the state: %w", err)
	}
	without, err := c.restart(ctx, id)
	if err != nil {
		return err
	}
	if err := c.checkRestored(ctx, w, id); err != nil {
		return err
	}
	x := restoreResult{s.name, s.on, w.input.records, w.input.full, with.took, without.took - with.took, without.app - with.app, without.broker - with.broker}
	r.restored = append(r.restored, x)
	b.logf("restore of %d keys %s: %s: %v, a start without %v", x.keys, x.order(), s, x.took.Round(time.Millisecond), x.start.Round(time.Millisecond))
	return errors.Join(c.program.request("stop", "stopped"), c.remove(ctx, id))
}

// A restartCost is the wall-clock and CPU time from an application's start until all its tasks run.
type restartCost struct{ took, app, broker time.Duration }

// restart starts the application again. It first waits until the group is empty, because Kafka Streams does not leave
// the group on close: its members remain until their sessions expire.
func (c *contender) restart(ctx context.Context, id string) (restartCost, error) {
	if err := c.awaitEmptyGroup(ctx, id); err != nil {
		return restartCost{}, err
	}
	before, err := c.used()
	if err != nil {
		return restartCost{}, err
	}
	begin := time.Now()
	if err := c.program.request("run "+id+" "+id, "running"); err != nil {
		return restartCost{}, err
	}
	took := time.Since(begin)
	after, err := c.used()
	if err != nil {
		return restartCost{}, err
	}
	return restartCost{took, after[0].cpu - before[0].cpu, after[1].cpu - before[1].cpu}, nil
}

// awaitEmptyGroup waits until a group has no members.
func (c *contender) awaitEmptyGroup(ctx context.Context, id string) error {
	ask := time.NewTicker(pollInterval)
	defer ask.Stop()
	for {
		groups, err := c.adm.DescribeGroups(ctx, id)
		if err != nil {
			return fmt.Errorf("describe the group of %s: %w", id, err)
		}
		if len(groups[id].Members) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ask.C:
		}
	}
}

// checkRestored checks the restored state: it sends a second record for some keys, whose counts must then be two.
func (c *contender) checkRestored(ctx context.Context, w workload, id string) error {
	again := min(1000, w.input.keys)
	last := w.input
	last.records += again
	at := time.UnixMilli(base + int64(w.input.records))
	for i := range again {
		c.client.Produce(ctx, &kgo.Record{
			Topic: w.input.topic(), Key: fmt.Appendf(nil, "k%08d", i), Value: make([]byte, valueBytes), Timestamp: at,
		}, nil)
	}
	if err := c.client.Flush(ctx); err != nil {
		return fmt.Errorf("send second records: %w", err)
	}
	if _, err := c.untilDone(ctx, workload{name: w.name, input: last}, w.input.topic(), id); err != nil {
		return err
	}
	got, err := c.outcomes(ctx, w, id)
	if err != nil {
		return err
	}
	two := chainHash(0, &kgo.Record{Value: binary.BigEndian.AppendUint64(nil, 2), Timestamp: at})
	for i := range again {
		if key := fmt.Sprintf("k%08d", i); got[key].hash != two {
			return fmt.Errorf("%s: after the restore the second record of %s does not count as one", c.side, key)
		}
	}
	return nil
}
