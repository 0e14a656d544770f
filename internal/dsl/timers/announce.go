// SPDX-License-Identifier: Apache-2.0

package timers

import (
	"iter"

	"github.com/millrace/millrace/internal/statestore"
)

// An announcer asks stores to prefetch the keys of the timers that are due next. Those keys have waited so long that
// their rows have probably left the stores' caches.
type announcer[R any] struct {
	key         func(dst []byte, at int64, row R) ([]byte, error)
	prefetchers []statestore.Prefetcher
	later       iter.Seq[[]byte]
	announced   int // how many of the first entries of Queue.run were announced
	next        [][]byte
	buf         []byte // backs next
}

const (
	nextKeys      = 64      // the number of keys that are announced at a time
	laterKeys     = 8 << 10 // the most keys that a store may read ahead while its worker is otherwise idle
	minToAnnounce = 4 << 10 // a shorter queue announces nothing, because its rows are still in the cache
)

// Announce makes Take pass the keys of upcoming rows to the prefetchers. The function key appends a row's encoded key.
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

// encode appends the key of each entry to buf, and yields it. At an error it stops silently: the lookup of that key
// will report the error later.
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
