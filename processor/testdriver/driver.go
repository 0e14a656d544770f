// SPDX-License-Identifier: Apache-2.0

// Package testdriver runs a topology in a test, without a broker or goroutines. The test advances the clock and
// inspects outputs and stores. A piped record, and all records derived from it, are processed before the call returns:
//
//	d := testdriver.New(t, topology)
//	d.Pipe(Lines, processor.Record[topic.NoKey, string]{Value: "to be"})
//	r, ok := d.Read(Counts)
//
// Loaded records form a backlog, whose partitions are merged by event time:
//
//	d := testdriver.Partitioned(t, topology, 4)
//	d.Load(Orders, orders...)
//	d.Load(Prices, prices...)
//	d.Finish()
//	got := d.ReadAll(Invoices)
package testdriver

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// TB is the part of *testing.T and *testing.B that the driver uses.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
	Cleanup(func())
}

// A Driver runs one topology. It is not safe for concurrent use.
type Driver struct {
	tb      TB
	cfg     processor.Config
	backend statestore.Backend
	dbs     []statestore.DB
	plan    *plan.Plan
	subs    map[*plan.Sub][]*task.Task // by partition
	tasks   []*task.Task
	now     int64 // the wall-clock time, in ms since the Unix epoch

	partitions int32 // the partition count of each topic that is not in counts
	counts     map[string]int32
	topics     map[string]*log
	backlog    []*input // the inputs that have loaded records left
	pending    []pendingRecord
	timers     []timer
	instant    plan.Instant // the event-time position of the record that is being processed
	written    int          // records that tasks have written
	loaded     bool         // the test's latest records came from Load, not from Pipe
	finished   bool
}

// New returns a driver for t, with one partition per topic. An invalid topology ends the test. The driver's wall clock
// starts at 0. The test's Cleanup closes the driver; until then, in-memory schema registries replace the real ones.
//
// From the optional cfg, the driver uses only Trace, Interceptors, the error policies and Stores. Stores are in memory
// by default. A caller that passes Stores must close them, and a later driver on the same Stores continues from their
// committed state.
func New(tb TB, t *processor.Topology, cfg ...processor.Config) *Driver {
	tb.Helper()
	return Partitioned(tb, t, 1, cfg...)
}

// Partitioned is like [New] with the given number of partitions per topic. Each partition gets a task with its own
// stores. Keys are partitioned as by the Java client. With more than one partition, repartition topics get the same
// partition counts as in a real application.
func Partitioned(tb TB, t *processor.Topology, partitions int32, cfg ...processor.Config) *Driver {
	tb.Helper()
	d := &Driver{tb: tb, partitions: partitions, topics: map[string]*log{}, subs: map[*plan.Sub][]*task.Task{}, instant: plan.Instant{Time: plan.NoTime}}
	if partitions < 1 {
		tb.Fatalf("%d partitions, at least 1 is needed", partitions)
		return d
	}
	for _, c := range cfg {
		d.cfg = c
	}
	d.backend = statestore.BackendOf(d.cfg.Stores)
	if d.backend == nil {
		d.backend = statestore.Memory()
	}
	p, err := plan.GraphOf(t).Build()
	if err == nil && partitions > 1 {
		d.counts, err = partitionCounts(p, partitions)
	}
	if err != nil {
		tb.Fatalf("the topology is wrong:\n%v", err)
		return d
	}
	if err := errors.Join(d.policies().Check(), task.CheckInterceptors(d.cfg.Interceptors)); err != nil {
		tb.Fatalf("the configuration is wrong:\n%v", err)
		return d
	}
	for _, registry := range p.Schemas.Registries() {
		restore, err := registry.Offline()
		if err != nil {
			tb.Fatalf("start the topology: %v", err)
			return d
		}
		tb.Cleanup(restore)
	}
	tb.Cleanup(d.close)
	d.plan = p
	for _, sub := range slices.Concat(p.Globals, p.Subs) {
		if err := d.start(sub); err != nil {
			tb.Fatalf("start the topology: %v", err)
			return d
		}
	}
	d.findTimers()
	return d
}

// start builds the tasks of a sub-topology.
func (d *Driver) start(sub *plan.Sub) error {
	n := int32(0)
	for _, source := range sub.Sources {
		n = max(n, d.partitionsOf(source.Topic))
	}
	if slices.Contains(d.plan.Globals, sub) {
		n = 1
	}
	for partition := range n {
		t, err := d.newTask(sub, partition)
		if err != nil {
			return err
		}
		d.tasks, d.subs[sub] = append(d.tasks, t), append(d.subs[sub], t)
	}
	for _, topic := range sub.Topics(nil) {
		d.subscribe(sub, topic)
	}
	return nil
}

func (d *Driver) newTask(sub *plan.Sub, partition int32) (*task.Task, error) {
	path := sub.Name
	if partition > 0 {
		path = fmt.Sprintf("%s#%d", sub.Name, partition) // no topic has a #
	}
	db, err := d.backend.Open(path)
	if err != nil {
		return nil, err
	}
	d.dbs = append(d.dbs, db)
	var stores []statestore.Core
	for _, def := range sub.Stores {
		base, err := db.Base(def.Name)
		if err != nil {
			return nil, err
		}
		stores = append(stores, def.Open(base, statestore.Options{}))
	}
	return task.New(task.Config{
		App: d.plan.App, Sub: sub, Partition: partition, Stores: stores, Out: outputs{d}, Global: d.global, Policies: d.policies(),
		EmitInterval: d.cfg.EmitInterval.Milliseconds(),
		Instant:      &d.instant,
		Trace:        d.cfg.Trace,
		Interceptors: d.cfg.Interceptors,
		Pause:        func(ms int64) error { d.now += ms; return nil },
	})
}

func (d *Driver) close() {
	for _, t := range d.tasks {
		for _, s := range t.Stores() {
			if d.cfg.Stores != nil {
				d.check("flush store", s.Flush())
			}
			d.check("close store", s.Close())
		}
	}
	for _, db := range d.dbs {
		d.check("close the stores", db.Close())
	}
	if d.cfg.Stores == nil {
		d.check("close the stores", d.backend.Close())
	}
}

func (d *Driver) check(doing string, err error) {
	if err != nil {
		d.tb.Helper()
		d.tb.Fatalf("%s: %v", doing, err)
	}
}

// Commit commits as a running application does: results that are held until a commit are emitted and processed.
func (d *Driver) Commit() {
	d.tb.Helper()
	d.Run()
	for _, t := range d.tasks {
		d.check("commit", commit(t))
		d.check("commit", d.drain())
	}
}

func commit(t *task.Task) error {
	sealed, err := t.Seal()
	if err != nil {
		return err
	}
	return t.Commit(sealed, func(statestore.Core) statestore.Header { return statestore.Header{} })
}

// Dropped returns the number of records that operators have dropped, by reason.
func (d *Driver) Dropped() map[string]int64 {
	d.tb.Helper()
	d.check("pause", d.pause())
	sums := map[string]int64{}
	for _, t := range d.tasks {
		for drop, n := range t.Drops().ByOperator() {
			sums[drop.Reason] += n
		}
	}
	return sums
}

func (d *Driver) policies() plan.Policies {
	return plan.PoliciesOf(&d.cfg.OnDecodeError, &d.cfg.OnProcessError, &d.cfg.OnProduceError)
}
