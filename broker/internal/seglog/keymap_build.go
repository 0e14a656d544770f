// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// buildKeyMap fills the key map, which holds the latest offset of each key for one round of compaction. It reads the
// offset range [from, upTo), but stops early if the map is full. It sets w.end to the offset at which it stopped.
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

// mapBatch adds the keys of a batch to the key map, and advances w.end past the batch. It returns false if not all keys
// fit. The argument void is set for a marker or an aborted batch, whose keys are not added.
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
		if err != nil { // the producer sent bad records: the batch is kept unchanged, and supersedes no record
			w.log.cfg.Logger.Warn("a batch can't be compacted", "dir", w.log.cfg.Dir, "offset", h.BaseOffset, "cause", err)
			w.c.seen = w.c.seen[:0]
		}
	}
	if !m.admit(len(w.c.seen), max(from, h.BaseOffset), h.LastOffset()) {
		return false
	}
	// The offsets in a compressed batch may never have been checked. If two records share an offset, the map's bitmap
	// of replaced offsets cannot tell them apart, so drop the bitmap.
	if !rising(w.c.seen) {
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
