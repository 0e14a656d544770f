// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// A rewinder plans a reset to a time. The inputs move to their start, and their offsets carry a [task.Rewind].
type rewinder struct {
	*reset
	cluster   kafkaio.Cluster
	layout    *layout.Layout // empty if the application has none
	topics    map[string]kafkaio.Topic
	committed kadm.OffsetResponses
}

// rewinds reports whether the reset is by time, and concerns the whole of a Millrace application. Another program, such
// as one of Kafka Streams, would ignore a Rewind.
func (r *reset) rewinds(moves []move, committed kadm.OffsetResponses, topics map[string]kafkaio.Topic) bool {
	all := r.to.at.UnixMilli() > 0 && r.internals == nil
	committed.Each(func(o kadm.OffsetResponse) {
		_, exists := topics[o.Topic]
		_, _, ours := task.CommittedTimes(o.Metadata)
		moved := slices.ContainsFunc(moves, func(m move) bool { return m.Topic == o.Topic })
		all = all && (ours || o.Metadata == "") && (moved || !exists || isInternal(r.app, o.Topic))
	})
	return all
}

// plan replaces the moves of the report.
func (r rewinder) plan(ctx context.Context, adm *kadm.Client, report *appReport) error {
	moves, err := r.toStart(ctx, adm, report.Offsets)
	if err != nil {
		return err
	}
	gaps, err := r.gaps(ctx, adm, r.cluster, moves, r.committed)
	if err != nil {
		return err
	}
	rewind := task.Rewind{From: r.to.at.UnixMilli(), AllReached: r.reached(r.nearWindows())}
	if rewind.Cut, err = r.cut(ctx, report, gaps); err != nil {
		return err
	}
	for i, m := range moves {
		rewind.Reached = r.reached(func(o kadm.OffsetResponse) bool {
			return o.Partition == m.Partition && r.layout.Sources[o.Topic].Sub == r.layout.Sources[m.Topic].Sub
		})
		moves[i].metadata = rewind.Metadata()
	}
	report.Offsets, report.From = moves, r.to.at.UTC()
	if rewind.Cut > 0 {
		report.Complete = time.UnixMilli(rewind.Cut).UTC()
	}
	return nil
}

// toStart moves all partitions of the moved topics to their first record that the application can process. Records from
// before a rescale are in the wrong partitions.
func (r rewinder) toStart(ctx context.Context, adm *kadm.Client, moved []move) ([]move, error) {
	var all []topicPartition
	for _, m := range moved {
		if r.layout.Sources[m.Topic].Written {
			return nil, fmt.Errorf("the application reads its own output %q, where it would find the old results and the new ones; "+
				"nothing was changed. Reprocess under a new application id, with new output topics", m.Topic)
		}
		if !slices.Contains(all, topicPartition{Topic: m.Topic}) {
			for p := range r.topics[m.Topic].Partitions {
				all = append(all, topicPartition{Topic: m.Topic, Partition: p})
			}
		}
	}
	moves, err := (&target{kind: "to-earliest"}).plan(ctx, adm, all, r.committed)
	for i, m := range moves {
		if grown := r.layout.Grown[m.Topic]; int(m.Partition) < len(grown) && r.layout.Group(m.Topic) != nil {
			moves[i].To = max(m.To, grown[m.Partition])
		}
	}
	return moves, err
}

// nearWindows returns a function that selects the inputs of the tasks with windows, and of the tasks downstream of them.
func (r rewinder) nearWindows() func(kadm.OffsetResponse) bool {
	near := map[string]bool{}
	for _, store := range r.layout.Stores {
		for topic := range r.layout.Sources {
			if store.Rows.Format != plan.KeyValueRows && slices.Contains(append(r.layout.Upstream(topic), topic), store.Place.Like) {
				near[topic] = true
			}
		}
	}
	return func(o kadm.OffsetResponse) bool { return near[o.Topic] }
}

// reached returns the lowest event time that is committed with the selected offsets, or 0 if there is none.
func (r rewinder) reached(selected func(kadm.OffsetResponse) bool) int64 {
	lowest := plan.NoTime
	r.committed.Each(func(o kadm.OffsetResponse) {
		if !selected(o) {
			return
		}
		if partition, stream, ok := task.CommittedTimes(o.Metadata); ok && max(partition, stream) >= 0 {
			lowest = task.Earlier(lowest, max(partition, stream))
		}
	})
	return max(lowest, 0)
}

// cut returns the time from which the input of the stores is complete, or 0 if it has no gap. It fails if results from
// the chosen time on would depend on missing records, unless the user accepts that.
func (r rewinder) cut(ctx context.Context, report *appReport, gaps []gap) (cut int64, err error) {
	var latest gap
	for _, g := range gaps {
		partial := partialStores(r.layout, report.Deleted, []gap{g})
		if len(partial) == 0 && r.layout.Version != 0 {
			continue
		}
		for _, store := range r.layout.Sources[g.Topic].Remembered {
			if !r.allowPartial {
				return 0, rejectPartial(partialStore{layout.Store{Name: store}, g}, "Go back to a savepoint")
			}
			if !slices.Contains(report.Partial, store) {
				report.Partial = append(report.Partial, store)
			}
		}
		at, err := r.endOf(ctx, g)
		if err != nil {
			return 0, err
		}
		if at > cut {
			cut, latest = at, g
		}
	}
	if cut == 0 {
		return 0, nil
	}
	if err := r.checkReach(cut, latest, len(report.Deleted) > 0); err != nil {
		if r.allowPartial {
			return 0, nil
		}
		return 0, err
	}
	return cut, nil
}

// checkReach fails if the windows at the chosen time reach back into a gap, which ends at the time cut.
func (r rewinder) checkReach(cut int64, g gap, hasState bool) error {
	earliest := cut
	switch {
	case r.layout.ReachMs != nil:
		earliest += *r.layout.ReachMs
	case hasState:
		return rejectPartial(fmt.Sprintf("the application has not described how far back its stores reach, and would lack %s", g), "Start it once with this release")
	case r.hasProcessed():
		return nil
	}
	if earliest <= r.to.at.UnixMilli() {
		return nil
	}
	from := time.UnixMilli(earliest + 999).UTC().Format(time.RFC3339)
	return rejectPartial(fmt.Sprintf("windows at that time may need %s", g), "Reprocess from "+from+" or later")
}

// hasProcessed reports whether the application has processed a record since its last reset.
func (r rewinder) hasProcessed() (some bool) {
	r.committed.Each(func(o kadm.OffsetResponse) {
		partition, _, ok := task.CommittedTimes(o.Metadata)
		some = some || ok && partition >= 0
	})
	return some
}

// endOf returns a time that the events in a gap do not exceed by more than their disorder. An event happens before its
// record is written, so the timestamp of the next record is such a time. So is the event time at which the application
// stands, if it has passed the gap.
func (r rewinder) endOf(ctx context.Context, g gap) (int64, error) {
	end := time.Now().UnixMilli()
	if o, found := r.committed.Lookup(g.Topic, g.Partition); found && o.At >= g.before {
		if partition, _, ok := task.CommittedTimes(o.Metadata); ok && partition >= 0 {
			end = partition
		}
	}
	p := kafkaio.Partition{Topic: g.Topic, Num: g.Partition}
	ranges, err := r.cluster.Ranges(ctx, []kafkaio.Partition{p})
	if err != nil {
		return 0, err
	}
	err = kafkaio.Each(ctx, r.cluster.Read(p, r.topics[g.Topic].ID, g.before, ranges[p].End), func(next *plan.Raw) error {
		end = min(end, next.Timestamp)
		return io.EOF
	})
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("read the first record of %s: %w", p, err)
	}
	return max(end, 1), nil
}
