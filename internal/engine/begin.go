// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

// ErrNotCommitted says that a source is to begin where its group has committed, and the
// group has not, or the log does not have that offset any more.
var ErrNotCommitted = errors.New("the group has no committed offset that the log has, and the source is not to begin without one")

// ErrInputDeleted says that records of a source topic were deleted before the application had read them.
var ErrInputDeleted = errors.New("records were deleted before they were read")

// A start is where an input is read from when this instance gets it.
type start struct {
	kafkaio.Position
	end       int64
	committed bool  // in the group
	err       error // it has none
}

// starts are the inputs' that this instance has. They are found by the link's goroutine, and
// waited for by those that prepare tasks.
type starts struct {
	of    map[kafkaio.Partition]start // guarded by App.mu
	found chan struct{}               // closed, and replaced, when there are more; guarded by App.mu
}

// beginAt implements kafkaio.MemberConfig.Begin.
func (a *App) beginAt(ctx context.Context, parts []kafkaio.Partition) map[kafkaio.Partition]kafkaio.Position {
	found, err := a.findStarts(ctx, parts)
	if ctx.Err() != nil {
		return nil
	}
	at := map[kafkaio.Partition]kafkaio.Position{}
	for _, p := range parts {
		s := found[p]
		if err != nil {
			s.err = err
			found[p] = s
		}
		if s.err == nil {
			at[p] = s.Position
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.Copy(a.starts.of, found)
	close(a.starts.found)
	a.starts.found = make(chan struct{})
	return at
}

// awaitStarts returns the starts of partitions when all are known.
func (a *App) awaitStarts(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]start, error) {
	long := time.NewTicker(time.Minute)
	defer long.Stop()
	for {
		of := map[kafkaio.Partition]start{}
		a.mu.Lock()
		more := a.starts.found
		for _, p := range parts {
			if s, ok := a.starts.of[p]; ok {
				of[p] = s
			}
		}
		a.mu.Unlock()
		if len(of) == len(parts) {
			return of, nil
		}
		select {
		case <-more:
		case <-long.C:
			a.log.Warn("a task still waits for its committed offsets: a transaction that hangs may hold them, which 'millrace txns find-hanging' shows", "partitions", parts)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// findStarts finds where inputs begin: where the group has committed, else where the stores of
// their tasks stand, else where their sources say.
func (a *App) findStarts(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]start, error) {
	found := make(map[kafkaio.Partition]start, len(parts))
	if len(parts) == 0 {
		return found, nil
	}
	committed, err := a.cluster.Committed(ctx, parts)
	if err != nil {
		return found, err
	}
	ranges, err := a.cluster.Ranges(ctx, parts)
	if err != nil {
		return found, err
	}
	kept, lost, err := a.keptPositions(ctx, parts, committed)
	if err != nil {
		return found, err
	}
	for _, p := range parts {
		s := start{end: ranges[p].End}
		if s.end > 0 { // else it had no offset to lose: timers have written the state
			s.err = lost[p]
		}
		at, ok := committed[p]
		s.committed = ok
		if !ok {
			at, ok = kept[p]
		}
		switch {
		case s.err != nil:
		case ok:
			s.Position, s.err = a.resumePosition(ctx, p, at, ranges[p])
		default:
			s.Position, s.err = a.first(ctx, p, ranges[p])
		}
		if ctx.Err() != nil {
			return found, context.Cause(ctx)
		}
		found[p] = s
	}
	return found, nil
}

// first is where an input begins of which nothing was read: where its source says.
func (a *App) first(ctx context.Context, p kafkaio.Partition, have kafkaio.Range) (kafkaio.Position, error) {
	at := kafkaio.Position{Offset: have.Start, Epoch: -1}
	switch r := a.topics.Load().Resets[p.Topic]; r.From {
	case plan.ResetStart:
	case plan.ResetEnd:
		at.Offset = have.End
	case plan.ResetNever:
		return at, fmt.Errorf("%s: %w", p, ErrNotCommitted)
	case plan.ResetAgo:
		since, err := a.cluster.Since(ctx, p, time.Now().UnixMilli()-r.AgoMs)
		if err != nil {
			return at, err
		}
		if at.Offset = since.Offset; at.Offset < 0 {
			at.Offset = have.End
		}
	}
	return at, nil
}

// gone implements kafkaio.MemberConfig.Gone.
func (a *App) gone(ctx context.Context, p kafkaio.Partition, at kafkaio.Position) (kafkaio.Position, error) {
	ranges, err := a.cluster.Ranges(ctx, []kafkaio.Partition{p})
	if err != nil {
		return at, err
	}
	return a.resumePosition(ctx, p, at, ranges[p])
}

// resumePosition returns where an input goes on that stands at an offset. If that was deleted, the App ends, or under
// Config.SkipDeletedInput its source says, as for a first start. If the log ends before it, records were lost that were read already, and
// what comes next stands at the end that the log had then.
func (a *App) resumePosition(ctx context.Context, p kafkaio.Partition, at kafkaio.Position, have kafkaio.Range) (kafkaio.Position, error) {
	if have.Start <= at.Offset && at.Offset <= have.End {
		return at, nil
	}
	if a.topics.Load().Resets[p.Topic].From == plan.ResetNever {
		return at, fmt.Errorf("%s: offset %d is not in the log, which has %d to %d: %w", p, at.Offset, have.Start, have.End, ErrNotCommitted)
	}
	if at.Offset < have.Start {
		if !a.cfg.SkipDeletedInput {
			return at, fmt.Errorf("%s: %w: offsets %d to %d, by the topic's retention or by hand. The results would lack them. "+
				"To go on without them, start once with --skip-deleted-input (Config.SkipDeletedInput); a longer retention.ms prevents this",
				p, ErrInputDeleted, at.Offset, have.Start-1)
		}
		to, err := a.first(ctx, p, have)
		if err != nil {
			return at, err
		}
		a.log.Warn("records were deleted before they were read: the source goes on as if it began",
			"topic", p.Topic, "partition", p.Num, "was", at.Offset, "offset", to.Offset, "lost", to.Offset-at.Offset)
		to.Metadata = at.Metadata
		return to, nil
	}
	to := kafkaio.Position{Offset: have.End, Epoch: -1, Metadata: at.Metadata}
	if at.Epoch >= 0 {
		end, err := a.cluster.EpochEnd(ctx, p, at.Epoch)
		if err != nil {
			return at, err
		}
		if end.Offset >= have.Start && end.Offset < to.Offset {
			to.Offset, to.Epoch = end.Offset, end.Epoch
		}
	}
	a.log.Warn("the log of a partition ends before what was read of it, as after a loss or when it was restored from a copy: the source goes on at its end",
		"topic", p.Topic, "partition", p.Num, "was", at.Offset, "offset", to.Offset, "lost", at.Offset-to.Offset)
	return to, nil
}

// locate waits until it is known where inputs of a task begin, and returns the origins of those
// that have a committed offset. One that comes back goes on where it has committed since.
//
// The inputs of a task with stores have an offset committed before anything of them is processed.
// So where a changelog has records, and the group has no offsets, they were lost: the task is not new.
// So have inputs whose start depends on the moment: after a crash they would begin later, and skip records.
func (a *App) locate(ctx context.Context, s *slot, inputs map[kafkaio.Partition]*progress) (map[string]task.Origin, error) {
	parts := slices.Collect(maps.Keys(inputs))
	found, err := a.awaitStarts(ctx, parts)
	if err != nil {
		return nil, err
	}
	if s.rewind {
		now, err := a.findStarts(ctx, parts)
		if err != nil {
			return nil, err
		}
		for p, at := range now {
			if at.committed {
				found[p] = at
			}
		}
	}
	origins, fresh := map[string]task.Origin{}, map[kafkaio.Partition]kafkaio.Position{}
	for p, at := range found {
		if at.err != nil {
			return nil, at.err
		}
		in := inputs[p]
		in.position.Store(at.Offset)
		in.fetched.Store(at.Offset)
		in.end.Store(at.end)
		if !at.committed && (len(s.sub.Stores) > 0 || a.topics.Load().Resets[p.Topic].From != plan.ResetStart) {
			if at.Metadata == "" {
				at.Metadata = task.NewMetadata()
			}
			fresh[p], at.committed = at.Position, true
		}
		if at.committed {
			in.committed.Store(at.Offset)
			origins[p.Topic] = task.Origin{Position: task.Position{Offset: at.Offset, Epoch: at.Epoch}, Metadata: at.Metadata}
		}
	}
	if len(fresh) > 0 {
		err = a.firsts.commit(ctx, a.member, fresh)
	}
	return origins, err
}
