// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/envelope"
)

// A marker is a database change event that concerns a whole table: a truncation, or the end of a snapshot. Every
// partition of the input topic has a copy of the marker. Every partition of the output topic needs a copy too, after
// all earlier rows and before all later ones. So each input partition's reader (its cursor) pauses at a marker until
// the other cursors have reached it. One cursor then sends the marker to all output partitions, and the others skip
// their copies.
type marker struct {
	record connect.Record
	event  *envelope.Event
	id     uint64 // the same for all copies
	time   int64

	rest []*kgo.Record // records already fetched after the marker
	// ends holds the topic's end offsets, as listed after the marker was fetched. If a cursor reaches its end offset
	// without meeting the marker, its partition has no copy.
	ends kadm.ListedOffsets
}

// markerOf returns the marker in r. It returns nil for other records, and for Debezium's truncations, which are in only
// one partition.
func markerOf(r connect.Record) *marker {
	if r.Key != nil {
		return nil
	}
	e := envelope.Parse(r.Value)
	if e == nil || e.Op != change.Truncate && e.Op != change.SnapshotEnd || change.FromDebezium(e.Source) {
		return nil
	}
	hash := fnv.New64a()
	_, _ = hash.Write(r.Value)                                         // a hash write never fails
	time, _ := strconv.ParseInt(string(e.Fields.Get("ts_ms")), 10, 64) // 0 if it has none
	return &marker{record: r, event: e, id: hash.Sum64(), time: time}
}

// cursorsOf returns the cursors of a topic.
func (r *sourceRun) cursorsOf(topic string) (found []*cursor) {
	for at, c := range r.cursors {
		if at.Topic == topic {
			found = append(found, c)
		}
	}
	return found
}

// reachMarker pauses the cursor c at a marker. If another cursor has already sent the marker, c skips it instead.
func (r *sourceRun) reachMarker(c *cursor, m *marker, rest []*kgo.Record) {
	if slices.ContainsFunc(r.cursorsOf(c.at.Topic), func(other *cursor) bool { return other != c && other.Marker == m.id }) {
		c.pass(m)
		return
	}
	c.waiting, c.Offset, m.rest = m, m.record.Offset, rest
	r.client.PauseFetchPartitions(map[string][]int32{c.at.Topic: {c.at.Number}})
}

func (c *cursor) pass(m *marker) {
	c.waiting, c.Offset, c.Marker = nil, m.record.Offset+1, m.id
	c.Rejected = c.Rejected && m.event.Op != change.Truncate
}

// align sends the markers that all partitions have reached, and then the records that were waiting after them.
func (r *sourceRun) align(ctx context.Context) error {
	for again := true; again; {
		again = false
		for _, c := range r.cursors {
			due, err := r.due(ctx, c)
			if due {
				again, err = true, r.release(c)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// due reports whether c waits at a marker, and all other cursors have caught up with that marker.
func (r *sourceRun) due(ctx context.Context, c *cursor) (bool, error) {
	m := c.waiting
	if m == nil {
		return false, nil
	}
	if c.split {
		return false, fmt.Errorf("topic %s has change events, whose truncations and snapshots need one task for all partitions: set tasks.max=1", c.at.Topic)
	}
	for _, other := range r.cursorsOf(c.at.Topic) {
		if other.waiting != nil {
			if other.waiting.time < m.time {
				return false, nil
			}
			continue
		}
		if m.ends == nil {
			ends, err := kadm.NewClient(r.client.Client).ListEndOffsets(ctx, c.at.Topic)
			if err = cli.OffsetsErr(ends, err); err != nil {
				return false, err
			}
			m.ends = ends
		}
		if other.Offset < m.ends[c.at.Topic][other.at.Number].Offset {
			return false, nil
		}
	}
	return true, nil
}

// release sends a cursor's marker, and resumes all cursors that wait at it. The sender's position is saved first, so
// that the other cursors skip their copies even after a crash.
func (r *sourceRun) release(sender *cursor) error {
	m, all := sender.waiting, r.cursorsOf(sender.at.Topic)
	if m.event.Op == change.SnapshotEnd && slices.ContainsFunc(all, func(c *cursor) bool { return c.Rejected }) {
		m.event.MarkIncomplete()
		m.record.Value = m.event.Value()
	}
	m.record.Partition = connect.Everywhere
	if err := r.out.Send(m.record); err != nil {
		return fmt.Errorf("%s:%d at offset %d: %w", sender.at.Topic, sender.at.Number, sender.Offset, err)
	}
	for _, c := range slices.Insert(all, 0, sender) {
		own := c.waiting
		if own == nil || own.id != m.id {
			continue
		}
		c.pass(own)
		r.client.ResumeFetchPartitions(map[string][]int32{c.at.Topic: {c.at.Number}})
		if err := r.send(c, own.rest); err != nil {
			return err
		}
	}
	return nil
}
