// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// manyKeys has 1.5 records per key at each size, like the workloads that count a million keys.
func manyKeys(t *trial) workload {
	return workload{topology: "count", stores: "rocksdb", input: input{records: t.size * 3 / 2, keys: t.size, every: 10, step: time.Millisecond, full: true}}
}

// longRecords passes the same number of bytes through at each size.
func longRecords(t *trial) workload {
	in := input{records: max(100, t.records(200_000_000)/t.size), keys: 10_000, every: 10, step: time.Millisecond, length: t.size}
	return workload{topology: "pass", stores: "memory", input: in}
}

func manySteps(t *trial) workload {
	return workload{topology: "steps", stores: "memory", size: t.size, input: input{records: t.records(500_000), keys: 10_000, every: 10, step: time.Millisecond}}
}

// manyInputs spreads consecutive records over different topics. The counts are right only if the task merges the topics
// by timestamp.
func manyInputs(t *trial) workload {
	return workload{topology: "inputs", stores: "memory", input: input{records: t.records(1_000_000), keys: 10_000, every: 1, step: time.Millisecond, topics: t.size}}
}

// openWindows counts in a series of tumbling windows, each with two records per key on average. A seventh of the keys
// then gets no record, so the number of keys is raised to make up for that. At least two windows are full, and a few
// extra records close the last.
func openWindows(t *trial) workload {
	keys := t.size * 8 / 7
	ms, full := int64(keys), 2*keys
	in := input{records: max(2, t.records(500_000)/full)*full + min(1000, full), keys: keys, every: 2, step: time.Millisecond}
	in.from = time.Duration(ms-base%ms) * time.Millisecond // start at a window boundary
	return workload{topology: "open-windows", stores: "rocksdb", size: keys, input: in}
}

// movingWindows has few keys, so that almost every record completes a window at each size.
func movingWindows(t *trial) workload {
	return workload{topology: "moving", stores: "rocksdb", size: t.size, input: input{records: t.records(500_000), keys: 20, every: 10, step: time.Millisecond}}
}

func waitingRows(t *trial) workload {
	w := openWindows(t)
	w.topology = "suppress"
	return w
}

// units returns the work of one repetition: the number of records, multiplied by the value size or the number of
// operators if that is the dimension.
func (w workload) units() int {
	if w.topology == "steps" {
		return w.records() * w.size
	}
	return w.records() * cmp.Or(w.input.length, 1)
}

// application returns a function that measures a workload. Each repetition runs a new application on the same input;
// the cost of a start on empty input is subtracted. results computes the expected output.
func application(workloadOf func(*trial) workload, results func(workload) digest) func(*trial, context.Context) error {
	return func(t *trial, ctx context.Context) error {
		w := workloadOf(t)
		return t.withApplication(ctx, w, func(c *contender, fill func() error) error {
			for _, id := range []string{t.name + "-cold-start", t.name + "-start"} {
				if err := c.repetition(ctx, workload{}, id); err != nil {
					return err
				}
			}
			if err := fill(); err != nil {
				return err
			}
			start := c.samples[1]
			return t.repeat(func(rep int) error {
				id := fmt.Sprintf("%s-%d", t.name, rep)
				if err := errors.Join(t.prefault(min(w.input.bytes(), 256<<20)), c.repetition(ctx, w, id)); err != nil {
					return err
				}
				if err := t.take(ctx, c, start, id, func() digest { return results(w) }); err != nil {
					return err
				}
				return c.remove(ctx, id)
			})
		})
	}
}

// partitions measures a count in one long-running application, which is suspended while each repetition's input is
// added. It does not restart the application: with hundreds of tasks, two starts differ by more than the records cost.
func (t *trial) partitions(ctx context.Context) error {
	in := input{records: t.records(1_000_000), keys: 10_000, every: 10, step: time.Millisecond, spread: t.size}
	w := workload{topology: "count", stores: "rocksdb", input: in}
	return t.withApplication(ctx, w, func(c *contender, fill func() error) error {
		if err := createWith(ctx, c.adm, in.partitions(), t.name); err != nil {
			return err
		}
		if err := c.timed(ctx, workload{}, "", t.name, func() error { return c.program.request("run "+t.name+" "+t.name, "running") }); err != nil {
			return err
		}
		start := c.samples[0]
		t.bench.logf("%s: the start took %d ms; processor time: application %d ms, broker %d ms", t.name, start.took.Milliseconds(), start.app.Milliseconds(), start.broker.Milliseconds())
		err := t.repeat(func(rep int) error {
			resume, err := suspend(c.program.cmd.Process.Pid)
			if err != nil {
				return err
			}
			if err := errors.Join(fill(), t.prefault(in.bytes())); err != nil {
				return errors.Join(err, resume())
			}
			sofar := workload{input: input{records: (rep + 1) * in.records}}
			if err := c.timed(ctx, sofar, in.topic(), t.name, resume); err != nil {
				return err
			}
			return t.take(ctx, c, sample{}, t.name, func() digest { return counts(w) })
		})
		if err == nil && t.bench.profs != "" { // stopping writes the profile
			return c.program.request("stop", "stopped")
		}
		return err
	})
}

// withApplication calls use with the program of a workload on a new broker. The input is empty; each call of fill adds its records.
func (t *trial) withApplication(ctx context.Context, w workload, use func(c *contender, fill func() error) error) error {
	client, err := t.openTopic(ctx, w.input, false)
	if err != nil {
		return err
	}
	defer client.Close()
	t.units = w.units()
	t.bench.nodes[ours] = &node{name: ours, addr: t.broker.listen, pid: t.broker.process.cmd.Process.Pid}
	c, err := t.bench.startContender(ctx, w, sides()[0])
	if err != nil {
		return err
	}
	return errors.Join(use(c, func() error { return produce(ctx, client, w.input) }), c.close())
}

// take records the application's last sample, minus the cost of the start. After the cold repetition it checks the
// output.
func (t *trial) take(ctx context.Context, c *contender, start sample, output string, want func() digest) error {
	s := c.samples[len(c.samples)-1]
	t.samples = append(t.samples, sample{app: s.app - start.app, broker: s.broker - start.broker, took: s.took - start.took})
	if len(t.samples) > 1 {
		return nil
	}
	t.peak = s.appPeak
	return t.check(ctx, want, output)
}
