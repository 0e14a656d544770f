// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// learn puts the keys from offset from on into the map, until it is full or upTo
// is reached, and sets end.
func (w *rewrite) learn(ctx context.Context, segs []*segment, from, upTo int64) error {
	w.c.keys.reset(upTo-from, w.c.mapBytes(), cmp.Or(w.c.LoadFactor, defaultLoadFactor))
	w.end = from
	o := outcomes{aborted: w.aborted}
	for i, s := range segs[:len(segs)-1] {
		if segs[i+1].base <= from {
			continue
		}
		if s.base >= upTo {
			break
		}
		full := false
		err := w.eachBatch(ctx, s, from, func(h *recordbatch.Header, b []byte) (bool, error) {
			full = !w.learnBatch(h, b, from, h.Control() || o.isAborted(h))
			return !full, nil
		})
		if err != nil || full {
			return err
		}
		w.end = segs[i+1].base
	}
	return nil
}

// learnBatch puts the keys of a batch into the map, unless it is void, and sets end
// after it. It is false if there was no room for all of them.
func (w *rewrite) learnBatch(h *recordbatch.Header, b []byte, from int64, void bool) bool {
	m := &w.c.keys
	w.c.seen = w.c.seen[:0]
	if !void {
		err := w.c.unpackers.EachRecord(b, func(r Record) error {
			if r.Key != nil && r.Offset >= from {
				w.c.seen = append(w.c.seen, seenKey{w.c.hasher.of(r.Key), r.Offset})
			}
			return nil
		})
		if err != nil { // its producer's fault: it stays as it is, and nothing makes way for it
			w.log.cfg.Logger.Warn("a batch can't be compacted", "dir", w.log.cfg.Dir, "offset", h.BaseOffset, "cause", err)
			w.c.seen = w.c.seen[:0]
		}
	}
	if !m.admit(len(w.c.seen), max(from, h.BaseOffset), h.LastOffset()) {
		return false
	}
	if !rising(w.c.seen) { // nobody has checked those in a compressed batch, and one mark could stand for two records
		m.marks = nil
	}
	for _, k := range w.c.seen {
		if m.room() <= 0 {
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
