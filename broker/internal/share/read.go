// SPDX-License-Identifier: Apache-2.0

package share

import (
	"context"
	"errors"
	"slices"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/seglog"
)

// A position is where a fetch of a share group continues in a partition.
type position struct {
	next     int64 // the first offset that a member could get, or one of the constants unset, blocked and unassigned
	inFlight int64 // the offset after the records in flight
}

// unassigned is the value of position.next for a partition that was never assigned to the group.
const unassigned = -2

// resolvePositions returns the position in each partition that the fetch reads. It first chooses a start offset for the
// partitions that have none.
func (f *fetchCall) resolvePositions(ctx context.Context) ([]position, error) {
	places, err := f.positions(ctx, nil)
	if err != nil || !slices.ContainsFunc(places, func(p position) bool { return p.next == unset }) {
		return places, err
	}
	starts := make(map[Partition]int64)
	for i, s := range f.sources {
		if places[i].next != unset {
			continue
		}
		if starts[s.Partition], err = f.startOf(s); err != nil {
			return nil, err
		}
	}
	return f.positions(ctx, starts)
}

func (f *fetchCall) positions(ctx context.Context, starts map[Partition]int64) ([]position, error) {
	return ask(ctx, f.c, f.Group, func(c *core) (places []position, after uint64) {
		places = make([]position, len(f.sources))
		for i, s := range f.sources {
			q := c.queue(key{f.Group, s.Partition})
			if q == nil {
				places[i].next = unassigned
				continue
			}
			if start, ok := starts[s.Partition]; ok && q.start == unset {
				c.reset(q.key, start)
				q = c.queue(q.key)
			}
			c.trim(q, s.part.Log.LogStartOffset())
			places[i], after = position{q.next(f.cfg), q.end()}, max(after, q.startSeq)
		}
		return places, after
	})
}

// startOf applies share.auto.offset.reset.
func (f *fetchCall) startOf(s source) (int64, error) {
	hw := s.part.HighWatermark()
	switch f.cfg.Rewind {
	case conf.Latest:
		return hw, nil
	case conf.Earliest:
		return s.part.Log.LogStartOffset(), nil
	default:
		offset, _, _, ok, err := s.part.Log.OffsetForTimestamp(max(0, time.Now().Add(-f.cfg.Rewind).UnixMilli()), hw)
		if !ok {
			return hw, err
		}
		return offset, err
	}
}

// end returns the offset that the group may read up to.
func (f *fetchCall) end(s source) int64 {
	if f.cfg.Committed {
		return s.part.Stable()
	}
	return s.part.HighWatermark()
}

// enough estimates whether the fetch can stop waiting, because the response would have MinBytes or an error.
func (f *fetchCall) enough(places []position) bool {
	lack := min(f.req.MinBytes, f.req.MaxBytes)
	for i, s := range f.sources {
		next, end := places[i].next, f.end(s)
		if next >= end {
			continue
		}
		slice, err := s.part.Log.Slice(next, lack, end, true)
		lack -= slice.Len()
		slice.Release()
		if err != nil || lack <= 0 || slice.NextOffset < end {
			return true
		}
	}
	return false
}

// maxScan is the most batches that one acquisition looks at.
const maxScan = 10_000

// read acquires records of one partition, as far as the limits of the fetch allow.
func (f *fetchCall) read(ctx context.Context, s source, at position) error {
	switch {
	case at.next == unassigned || s.part.Gone() != nil:
		return kerr.UnknownTopicOrPartition
	case at.next >= f.end(s) || f.records >= f.req.MaxRecords:
		return nil
	}
	slice, log, err := f.scan(s, at)
	defer slice.Release()
	switch {
	case errors.Is(err, seglog.ErrOffsetOutOfRange): // retention has just deleted the records
		f.session.waiter.Signal()
		return nil
	case errors.Is(err, seglog.ErrClosed):
		return kerr.UnknownTopicOrPartition
	case err != nil:
		f.c.cfg.Logger.Error("share fetch", "topic", s.part.Topic.Name, "partition", s.Index, "offset", at.next, "err", err)
		return err
	case log.first == log.end: // the partition's next batch does not fit into the response
		return nil
	}
	got, err := f.acquire(ctx, s, log)
	if len(got) == 0 {
		f.session.waiter.Signal() // the position has moved past offsets without records, so try again
		return err
	}
	slice.Narrow(log.batchAt(got[0].FirstOffset), log.batchAt(got[len(got)-1].LastOffset))
	f.bytes, f.records = f.bytes+slice.Len(), f.records+countOf(got)
	res := f.result(s.Partition)
	res.Acquired, res.Records, slice = got, slice, seglog.Slice{}
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	f.session.served = s.Partition
	return nil
}

// scan reads the headers of the batches from which the fetch may get records. The caller releases the slice.
func (f *fetchCall) scan(s source, at position) (seglog.Slice, logRange, error) {
	slice, err := s.part.Log.Slice(at.next, max(0, f.req.MaxBytes-f.bytes), f.end(s), f.bytes == 0)
	var aborted []seglog.Aborted
	if err == nil && f.cfg.Committed {
		aborted, err = s.part.Log.Aborted(at.next, slice.NextOffset)
	}
	log := logRange{first: at.next, end: slice.NextOffset}
	if err != nil {
		return slice, log, err
	}
	wanted := min(f.req.MaxRecords-f.records, f.cfg.MaxLocks)
	err = slice.Batches(aborted, func(b seglog.Placed) bool {
		log.batches, log.end = append(log.batches, b), b.End
		if !b.Hidden {
			wanted -= max(0, b.End-max(b.First, at.inFlight)) // in-flight records may be locked, so they do not count
		}
		return wanted > 0 && len(log.batches) < maxScan
	})
	return slice, log, err
}

func (f *fetchCall) acquire(ctx context.Context, s source, log logRange) ([]Acquired, error) {
	wants := claim{member: f.Member, records: f.req.MaxRecords - f.records, exact: f.req.Exact, batchSize: f.req.BatchSize}
	return ask(ctx, f.c, f.Group, func(c *core) (got []Acquired, _ uint64) {
		if q := c.queue(key{f.Group, s.Partition}); q != nil {
			c.change(q, f.cfg, func() { got = q.acquire(c.now, wants, log, f.cfg) })
		}
		return got, 0
	})
}

// batchAt returns the batch that contains offset.
func (s *logRange) batchAt(offset int64) seglog.Placed {
	return s.batches[sort.Search(len(s.batches), func(i int) bool { return s.batches[i].End > offset })]
}
