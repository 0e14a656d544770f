// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// ErrNotCommitted reports that a source must start at a committed offset, but the group has none, or the log no longer
// has that offset.
var ErrNotCommitted = errors.New("the source must start at a committed offset, and the group has none within the log")

// ErrInputDeleted reports that records of a source topic were deleted before the application had read them.
var ErrInputDeleted = errors.New("records were deleted before they were read")

// A startOffset is where a newly assigned partition is read from.
type startOffset struct {
	kafkaio.Position
	end       int64
	committed bool  // the group has committed this position
	err       error // why there is no position
}

// startOffsets decides where each assigned partition is read from. The group member's goroutine finds the offsets, and
// starting tasks wait for them.
type startOffsets struct {
	*env
	mu      *sync.Mutex // App.mu
	known   map[kafkaio.Partition]startOffset
	changed chan struct{} // closed and replaced whenever entries are added to the map
}

// beginAt implements kafkaio.MemberConfig.Begin.
func (so *startOffsets) beginAt(ctx context.Context, parts []kafkaio.Partition) map[kafkaio.Partition]kafkaio.Position {
	found, err := so.find(ctx, parts)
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
	so.mu.Lock()
	defer so.mu.Unlock()
	maps.Copy(so.known, found)
	close(so.changed)
	so.changed = make(chan struct{})
	return at
}

// await waits until the start offsets of all parts are known, and returns them.
func (so *startOffsets) await(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]startOffset, error) {
	long := time.NewTicker(time.Minute)
	defer long.Stop()
	for {
		of := map[kafkaio.Partition]startOffset{}
		so.mu.Lock()
		more := so.changed
		for _, p := range parts {
			if s, ok := so.known[p]; ok {
				of[p] = s
			}
		}
		so.mu.Unlock()
		if len(of) == len(parts) {
			return of, nil
		}
		select {
		case <-more:
		case <-long.C:
			so.log.Warn("a task is still waiting for its committed offsets: a hanging transaction may block them; check with 'millrace txns find-hanging'", "partitions", parts)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// find determines start offsets. It prefers the group's committed offset, then the position recorded in the task's
// changelogs, and last the source's reset policy.
func (so *startOffsets) find(ctx context.Context, parts []kafkaio.Partition) (map[kafkaio.Partition]startOffset, error) {
	found := make(map[kafkaio.Partition]startOffset, len(parts))
	if len(parts) == 0 {
		return found, nil
	}
	committed, err := so.cluster.Committed(ctx, parts)
	if err != nil {
		return found, err
	}
	ranges, err := so.cluster.Ranges(ctx, parts)
	if err != nil {
		return found, err
	}
	recovered, lost, err := so.recoverLost(ctx, parts, committed)
	if err != nil {
		return found, err
	}
	for _, p := range parts {
		s := startOffset{end: ranges[p].End}
		if s.end > 0 { // an empty log had no offset to lose, even if the task has state
			s.err = lost[p]
		}
		at, ok := committed[p]
		s.committed = ok
		if !ok {
			at, ok = recovered[p]
		}
		switch {
		case s.err != nil:
		case ok:
			s.Position, s.err = so.resumePosition(ctx, p, at, ranges[p])
		default:
			s.Position, s.err = so.resetPosition(ctx, p, ranges[p])
		}
		if ctx.Err() != nil {
			return found, context.Cause(ctx)
		}
		found[p] = s
	}
	return found, nil
}

// resetPosition returns the start offset that the source's reset policy selects.
func (so *startOffsets) resetPosition(ctx context.Context, p kafkaio.Partition, have kafkaio.Range) (kafkaio.Position, error) {
	at := kafkaio.Position{Offset: have.Start, Epoch: -1}
	switch r := so.topics.Load().Resets[p.Topic]; r.From {
	case plan.ResetStart:
	case plan.ResetEnd:
		at.Offset = have.End
	case plan.ResetNever:
		return at, fmt.Errorf("%s: %w", p, ErrNotCommitted)
	case plan.ResetAgo:
		since, err := so.cluster.Since(ctx, p, time.Now().UnixMilli()-r.AgoMs)
		if err != nil {
			return at, err
		}
		if at.Offset = since.Offset; at.Offset < 0 {
			at.Offset = have.End
		}
	}
	return at, nil
}

// outOfRange implements kafkaio.MemberConfig.Gone.
func (so *startOffsets) outOfRange(ctx context.Context, p kafkaio.Partition, at kafkaio.Position) (kafkaio.Position, error) {
	ranges, err := so.cluster.Ranges(ctx, []kafkaio.Partition{p})
	if err != nil {
		return at, err
	}
	return so.resumePosition(ctx, p, at, ranges[p])
}

// resumePosition checks a position against the log's range, and returns where to resume.
//
// If retention has deleted the position, resumePosition fails, or applies the reset policy if Config.SkipDeletedInput
// is set. If the log ends before the position, the broker has lost records that were already read. Reading then resumes
// where the log was truncated, because new records start there.
func (so *startOffsets) resumePosition(ctx context.Context, p kafkaio.Partition, at kafkaio.Position, have kafkaio.Range) (kafkaio.Position, error) {
	if have.Start <= at.Offset && at.Offset <= have.End {
		return at, nil
	}
	if so.topics.Load().Resets[p.Topic].From == plan.ResetNever {
		return at, fmt.Errorf("%s: offset %d is not in the log, which has %d to %d: %w", p, at.Offset, have.Start, have.End, ErrNotCommitted)
	}
	if at.Offset < have.Start {
		if !so.cfg.SkipDeletedInput {
			return at, fmt.Errorf("%s: %w: offsets %d to %d, by the topic's retention or by hand. The results would lack them. "+
				"To continue without them, start once with --skip-deleted-input (Config.SkipDeletedInput); a longer retention.ms prevents this",
				p, ErrInputDeleted, at.Offset, have.Start-1)
		}
		to, err := so.resetPosition(ctx, p, have)
		if err != nil {
			return at, err
		}
		so.log.Warn("records were deleted before they were read: the source continues as on a first start",
			"topic", p.Topic, "partition", p.Num, "was", at.Offset, "offset", to.Offset, "lost", to.Offset-at.Offset)
		to.Metadata = at.Metadata
		return to, nil
	}
	to := kafkaio.Position{Offset: have.End, Epoch: -1, Metadata: at.Metadata}
	if at.Epoch >= 0 {
		end, err := so.cluster.EpochEnd(ctx, p, at.Epoch)
		if err != nil {
			return at, err
		}
		if end.Offset >= have.Start && end.Offset < to.Offset {
			to.Offset, to.Epoch = end.Offset, end.Epoch
		}
	}
	so.log.Warn("the log of a partition ends before the position already read, as after data loss or a restore from a backup: the source continues at its end",
		"topic", p.Topic, "partition", p.Num, "was", at.Offset, "offset", to.Offset, "lost", at.Offset-to.Offset)
	return to, nil
}
