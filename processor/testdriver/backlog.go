// SPDX-License-Identifier: Apache-2.0

package testdriver

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// Load appends records to an input topic without processing them, as a backlog for [Driver.Run]. Each record goes to
// the partition of its key. Records without a key are distributed round-robin.
func (d *Driver) Load[K, V any](in topic.Topic[K, V], records ...processor.Record[K, V]) {
	d.tb.Helper()
	d.LoadInto(in, task.AnyPartition, records...)
}

// LoadInto is like [Driver.Load] for one given partition. Use it to test idle or lagging partitions.
func (d *Driver) LoadInto[K, V any](in topic.Topic[K, V], partition int32, records ...processor.Record[K, V]) {
	d.tb.Helper()
	d.loaded = true
	for _, r := range records {
		b, err := encode(in, r)
		if err == nil {
			err = d.load(in.Name(), partition, b)
		}
		d.check("load a record into "+in.Name(), err)
	}
}

// LoadBytes is like [Driver.Load] for encoded keys and values; nil means null.
func (d *Driver) LoadBytes(in string, records ...processor.Record[[]byte, []byte]) {
	d.tb.Helper()
	d.loaded = true
	for _, r := range records {
		d.check("load a record into "+in, d.load(in, task.AnyPartition, r))
	}
}

func (d *Driver) load(topic string, partition int32, r processor.Record[[]byte, []byte]) error {
	to, err := d.destinationOf(topic)
	if err != nil {
		return err
	}
	if n := d.partitionsOf(topic); partition < task.AnyPartition || partition >= n {
		return fmt.Errorf("partition %d was chosen, and the topic has %d: Partitioned makes a driver with more", partition, n)
	}
	if to.Partition = partition; d.topics[topic].global { // global tables are read before everything else
		return d.send(to, rawOf(r).Clone())
	}
	raw := rawOf(r).Clone()
	in, err := d.write(to, raw)
	if err != nil {
		return err
	}
	if in.unread = append(in.unread, in.numbered(raw)); !in.backlog {
		in.backlog, d.backlog = true, append(d.backlog, in)
	}
	return nil
}

// Run processes all loaded records. It repeatedly picks the partition whose next record has the oldest event time, and
// processes that record and all records derived from it. Ties go to tables before streams, then by topic and partition.
// Global tables are read first. A failure ends the test.
//
// The methods that pipe a record, advance a clock or commit call Run first.
func (d *Driver) Run() {
	d.tb.Helper()
	d.check("process the backlog", d.TryRun())
}

// TryRun is like [Driver.Run], but returns a failure instead of ending the test.
func (d *Driver) TryRun() error {
	if err := d.drain(); err != nil {
		return err
	}
	for _, in := range slices.Clone(d.backlog) {
		if err := d.peek(in); err != nil {
			return err
		}
	}
	for len(d.backlog) > 0 {
		in := slices.MinFunc(d.backlog, func(a, b *input) int {
			return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.rank, b.rank), cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
		})
		if err := d.runTimers(in.task.Reached(in.topic), (*timer).reached); err != nil {
			return err
		}
		d.instant = plan.Instant{Time: in.at} // used if the topic is an ordered repartition topic
		if err := in.task.Take(in.topic); err != nil {
			return err
		}
		if err := d.peek(in); err != nil {
			return err
		}
	}
	return d.runTimers(plan.LastTime, (*timer).reached)
}

// peek first processes d.pending, the records that tasks have written. It then sets in.at to the event time of the
// input's next record. If the input has no record left, peek removes it from the backlog.
func (d *Driver) peek(in *input) (err error) {
	for found := false; !found && err == nil; {
		if err := d.drain(); err != nil { // includes the dead letter of a record without a valid timestamp
			return err
		}
		if len(in.unread) == 0 {
			in.backlog, d.backlog = false, slices.DeleteFunc(d.backlog, func(other *input) bool { return other == in })
			return nil
		}
		if err = in.task.Offer(in.topic, in.next()); err == nil {
			in.at, found, err = in.task.Peek(in.topic, in.first())
		}
	}
	return err
}
