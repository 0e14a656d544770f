// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A commitGroup holds the offsets of all partitions with the same number. They are committed together, because a task
// derives its event times from all of them. Each commitGroup has its own request, since one for all could be too large.
type commitGroup struct {
	offsets map[kafkaio.Partition]kafkaio.Position
	emitted map[string]int64 // see javaMetadata; merged from all Java's offsets, even of unused topics
	java    bool             // some of the offsets still have Java's metadata
}

type commitGroups map[int32]*commitGroup

func (all commitGroups) of(num int32) *commitGroup {
	if all[num] == nil {
		all[num] = &commitGroup{offsets: map[kafkaio.Partition]kafkaio.Position{}, emitted: map[string]int64{}}
	}
	return all[num]
}

// commit commits the offsets of Kafka Streams ("Java" below) again, with Millrace's metadata in place of Java's.
func (s *survey) commit(ctx context.Context, h *kafkaio.Holder, m plan.Matches) error {
	all := commitGroups{}
	for p, was := range s.java {
		r, at := all.of(p.Num), s.offsets[p]
		at.Metadata = task.NewMetadata() // addTasks replaces this if a task reads p
		r.offsets[p], r.java = at, true
		for name, time := range was.emitted {
			raise(r.emitted, name, time)
		}
	}
	unread := s.javaInputs()
	for _, sub := range s.Plan.Subs {
		inputs := sub.Topics(m)
		if err := s.addTasks(ctx, all, sub, inputs); err != nil {
			return err
		}
		unread = slices.DeleteFunc(unread, func(topic string) bool { return slices.Contains(inputs, topic) || internal(s.Plan.App, topic) })
	}
	if len(unread) > 0 {
		s.Log.Warn("Kafka Streams has read topics that the topology does not read", "topics", unread)
	}
	// Commit the groups with Java's metadata last: once no offset has that metadata, the takeover counts as complete.
	for _, java := range []bool{false, true} {
		for _, r := range all {
			if r.java != java || len(r.offsets) == 0 {
				continue
			}
			if err := h.Commit(ctx, r.offsets, s.topics); err != nil {
				return err
			}
		}
	}
	return nil
}

// addTasks adds the offsets of a sub-topology. An internal or empty input gets an offset even if Java has none.
// Otherwise the engine would conclude that a stateful task has lost its offsets.
func (s *survey) addTasks(ctx context.Context, all commitGroups, sub *plan.Sub, inputs []string) error {
	tasks := map[int32][]kafkaio.Partition{}
	for _, topic := range inputs {
		for _, p := range s.partitions(topic) {
			tasks[p.Num] = append(tasks[p.Num], p)
		}
	}
	ranges, err := s.Cluster.Ranges(ctx, slices.Concat(slices.Collect(maps.Values(tasks))...))
	if err != nil {
		return err
	}
	for num, parts := range tasks {
		r := all.of(num)
		times := s.times(sub, num, s.streamTime(parts), r.emitted)
		for _, p := range parts {
			at, committed := s.offsets[p]
			if _, ok := s.java[p]; ok {
				at.Metadata = times.Metadata(s.streamTime([]kafkaio.Partition{p}))
				r.offsets[p] = at
			} else if have := ranges[p]; !committed && (have.Start == have.End || slices.Contains(s.ours, p.Topic)) {
				r.offsets[p] = kafkaio.Position{Offset: have.Start, Epoch: -1, Metadata: times.Metadata(plan.NoTime)}
			}
		}
	}
	return nil
}

// streamTime returns the latest time that Java has committed for some partitions.
func (s *survey) streamTime(parts []kafkaio.Partition) int64 {
	time := plan.NoTime
	for _, p := range parts {
		if m, ok := s.java[p]; ok && m.time >= 0 {
			time = max(time, m.time)
		}
	}
	return time
}

// times derives the event times with which a task's operators and stores start. Java commits only the stream time of
// the whole task, which is too high for an operator downstream of a filter. So an operator gets the time of the latest
// record in its stores. That time is capped at the stream time, because later records were never committed and will be
// processed again.
func (s *survey) times(sub *plan.Sub, num int32, stream int64, emitted map[string]int64) task.Inherited {
	h := task.Inherited{Stream: stream, Steps: map[string]int64{}, Stores: map[string]int64{}}
	for _, st := range s.stores {
		if st.sub != sub || int(num) >= len(st.scans) {
			continue
		}
		step, rows := st.scans[num].observed(stream)
		h.Stream = max(h.Stream, step)
		if st.kind == statestore.KindKeyValue || step == plan.NoTime {
			continue
		}
		for _, n := range sub.Nodes {
			if n.Name != "" && slices.Contains(n.Stores, st.Store) {
				raise(h.Steps, n.Name, step)
			}
		}
		if time, ok := emitted[st.Name]; ok {
			h.Steps[plan.Emitted(st.Name)] = time
		} else if st.windows.UntilReleased {
			rows = step // windows that have closed count as emitted, since Java's suppress has emitted them
		}
		h.Stores[st.Name] = rows
	}
	return h
}

// observed returns the starting times of a store's operator (step) and of the store itself (rows). stream is Java's
// committed stream time, or plan.NoTime.
func (c *scan) observed(stream int64) (step, rows int64) {
	switch {
	case stream == plan.NoTime:
		return c.recordTime, c.rowTime
	case c.records == 0 && c.next > 0: // retention has deleted all records
		return stream, stream
	}
	return min(c.recordTime, stream), min(c.rowTime, stream)
}

func raise(times map[string]int64, name string, time int64) {
	if was, ok := times[name]; !ok || time > was {
		times[name] = time
	}
}
