// SPDX-License-Identifier: Apache-2.0

package timers

import (
	"iter"

	"github.com/millrace/millrace/state"
)

// A herald tells stores which keys fall due next. After a long wait these have left the cache.
type herald[R any] struct {
	key       func(dst []byte, at int64, row R) ([]byte, error)
	warmers   []state.Prefetcher
	later     iter.Seq[[]byte]
	announced int // so many of the first entries of the run
	next      [][]byte
	buf       []byte // of next
}

const (
	nextKeys       = 64      // announced at a time
	laterKeys      = 8 << 10 // that a store may read ahead, while its worker does nothing else
	leastAnnounced = 4 << 10 // the rows of a shorter queue are still cached
)

// Announce has Take give the keys of the next rows to warmers. key appends the encoded key of a row.
func (q *Queue[R]) Announce(key func(dst []byte, at int64, row R) ([]byte, error), warmers ...state.Prefetcher) {
	q.herald = herald[R]{key: key, warmers: warmers, later: q.yieldLater}
}

func (q *Queue[R]) announce() {
	coming := q.run[q.head:]
	if q.announced = min(len(coming), nextKeys); q.key == nil || len(coming) < leastAnnounced && q.known == Never {
		return
	}
	q.next = q.next[:0]
	q.buf = q.encode(q.buf[:0], coming[:q.announced], func(key []byte) bool {
		q.next = append(q.next, key)
		return true
	})
	for _, warm := range q.warmers {
		warm(q.next, q.later)
	}
}

func (q *Queue[R]) yieldLater(yield func([]byte) bool) {
	later := q.run[q.head+q.announced:]
	q.encode(nil, later[:min(len(later), laterKeys)], yield)
}

// encode appends the keys of entries to buf, and yields each. It stops at an error, which the lookup of that key meets again.
func (h *herald[R]) encode(buf []byte, entries []entry[R], yield func([]byte) bool) []byte {
	for i := range entries {
		more, err := h.key(buf, entries[i].at, entries[i].row)
		if err != nil || !yield(more[len(buf):]) {
			break
		}
		buf = more
	}
	return buf
}
