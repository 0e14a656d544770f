// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// buildKeyMap adds the keys from offset from on to the key map, until the map is full or upTo is reached, and sets
// w.end.
func (w *rewrite) buildKeyMap(ctx context.Context, segs []*segment, from, upTo int64) error {
	w.c.keys.reset(upTo-from, w.c.mapBytes(), cmp.Or(w.c.LoadFactor, defaultLoadFactor))
	w.end = from
	o := abortTracker{aborted: w.aborted}
	for i, s := range segs[:len(segs)-1] {
		if segs[i+1].base <= from {
			continue
		}
		if s.base >= upTo {
			break
		}
		full := false
		err := w.eachBatch(ctx, s, from, func(h *recordbatch.Header, b []byte) (bool, error) {
			full = !w.mapBatch(h, b, from, h.Control() || o.isAborted(h))
			return !full, nil
		})
		if err != nil || full {
			return err
		}
		w.end = segs[i+1].base
	}
	return nil
}

// mapBatch adds the keys of a batch to the key map, unless void is set, and advances w.end past the batch. It returns
// false if not all keys fit.
func (w *rewrite) mapBatch(h *recordbatch.Header, b []byte, from int64, void bool) bool {
	m := &w.c.keys
	w.c.seen = w.c.seen[:0]
	if !void {
		err := w.c.unpackers.EachRecord(b, func(r Record) error {
			if r.Key != nil && r.Offset >= from {
				w.c.seen = append(w.c.seen, seenKey{w.c.hasher.of(r.Key), r.Offset})
			}
			return nil
		})
		if err != nil { // the producer's fault: the batch is kept unchanged, and supersedes no record
			w.log.cfg.Logger.Warn("a batch can't be compacted", "dir", w.log.cfg.Dir, "offset", h.BaseOffset, "cause", err)
			w.c.seen = w.c.seen[:0]
		}
	}
	if !m.admit(len(w.c.seen), max(from, h.BaseOffset), h.LastOffset()) {
		return false
	}
	if !rising(w.c.seen) { // offsets in a compressed batch may be unchecked, and one mark could stand for two records
		m.marks = nil
	}
	for _, k := range w.c.seen {
		if m.free() <= 0 {
			return false
		}
		m.put(k.key, k.offset)
		w.end = k.offset + 1
	}
	w.end = h.NextOffset()
	return true
}

// rising reports whether each offset is above the one before.
func rising(seen []seenKey) bool {
	for i := 1; i < len(seen); i++ {
		if seen[i].offset <= seen[i-1].offset {
			return false
		}
	}
	return true
}
