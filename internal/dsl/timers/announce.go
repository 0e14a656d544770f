// SPDX-License-Identifier: Apache-2.0

package timers

import (
	"iter"

	"github.com/millrace/millrace/internal/statestore"
)

// An announcer asks stores to prefetch the keys that are due next. After a long wait, their rows have left the cache.
type announcer[R any] struct {
	key         func(dst []byte, at int64, row R) ([]byte, error)
	prefetchers []statestore.Prefetcher
	later       iter.Seq[[]byte]
	announced   int // number of entries at the front of the run that were announced
	next        [][]byte
	buf         []byte // backs next
}

const (
	nextKeys      = 64      // announced at a time
	laterKeys     = 8 << 10 // the most that a store may read ahead while its worker is otherwise idle
	minToAnnounce = 4 << 10 // the rows of a shorter queue are still in the cache
)

// Announce makes Take pass the keys of upcoming rows to prefetchers. key appends the encoded key of a row.
func (q *Queue[R]) Announce(key func(dst []byte, at int64, row R) ([]byte, error), prefetchers ...statestore.Prefetcher) {
	q.announcer = announcer[R]{key: key, prefetchers: prefetchers, later: q.yieldLater}
}

func (q *Queue[R]) announce() {
	coming := q.run[q.head:]
	if q.announced = min(len(coming), nextKeys); q.key == nil || len(coming) < minToAnnounce && q.known == Never {
		return
	}
	q.next = q.next[:0]
	q.buf = q.encode(q.buf[:0], coming[:q.announced], func(key []byte) bool {
		q.next = append(q.next, key)
		return true
	})
	for _, prefetch := range q.prefetchers {
		prefetch(q.next, q.later)
	}
}

func (q *Queue[R]) yieldLater(yield func([]byte) bool) {
	later := q.run[q.head+q.announced:]
	q.encode(nil, later[:min(len(later), laterKeys)], yield)
}

// encode appends the keys of entries to buf, and yields each. It stops silently at an error, which the later lookup of
// that key reports.
func (h *announcer[R]) encode(buf []byte, entries []entry[R], yield func([]byte) bool) []byte {
	for i := range entries {
		more, err := h.key(buf, entries[i].at, entries[i].row)
		if err != nil || !yield(more[len(buf):]) {
			break
		}
		buf = more
	}
	return buf
}
