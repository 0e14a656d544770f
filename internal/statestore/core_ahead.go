// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"iter"
	"slices"
)

// An ahead is the read-ahead state of a store. It reads the keys of upcoming lookups from the backing store in batches.
// Keys that are read together and in order share filters, indexes and blocks, so the larger the batch, the less each
// key costs.
type ahead struct {
	streams []*hintStream // the streams that have a list
	bytes   int64         // memory of their lists
	lookups int64         // lookups that no write buffer could serve
}

// A hintStream tracks one sequence of hints, such as the keys of one input. A hint is a key that will probably be
// looked up soon: see [Prefetcher]. The stream makes a list of the hinted keys that are not in memory, and reads their
// values in one batch.
//
// Some sequences predict badly. So the values of a list are read only if most keys of the previous list were really
// looked up. A list has at most twice as many keys as were looked up in the previous one.
type hintStream struct {
	rows rowsOf
	// cold returns the key that a lookup of row would read from the backing store. ok is false if it would read none.
	cold func(row []byte) (key []byte, hash uint64, ok bool)
	list aheadList
	fit  int // how many keys fit in the next list, estimated from the values of the last one

	span    int   // number of hints that the list covers
	hinted  int   // hints since the list was built
	began   int64 // ahead.lookups when the list was built
	guessed int   // lookups since then that hit the list
	seen    int64 // ahead.lookups at the last hint
}

const (
	minAhead   = 8        // a list is built if at least one in this many hints led to a read of the backing store
	maxAhead   = 16 << 10 // keys per list
	maxStreams = 8        // maximum streams that have a list; few, because each lookup checks every list
	idleStream = 64 << 10 // lookups without a hint after which a stream loses its list

	minAheadBytes, maxAheadBytes = 256 << 10, 8 << 20 // bounds of the memory limit for all lists together
)

// newHintStream returns a hint stream for point lookups.
func (s *core) newHintStream(rows rowsOf) *hintStream {
	return &hintStream{rows: rows, cold: func(key []byte) ([]byte, uint64, bool) {
		hash := s.hash(key)
		return key, hash, !s.filter.lacks(hash, key) && !s.young.has(hash, key) && !s.old.has(hash, key) && s.needsBase(hash, key)
	}}
}

// readAhead takes the next hints of a stream, and builds a new list when the last one is used up. The last argument
// yields the hints that follow, and may be nil.
func (s *core) readAhead(l *hintStream, next [][]byte, later iter.Seq[[]byte]) {
	a := &s.ahead
	next = next[:min(len(next), prefetchKeys)]
	if l.seen = a.lookups; l.hinted+len(next)/2 < l.span {
		l.hinted += len(next)
		return
	}
	busy := (a.lookups-l.began)*minAhead >= int64(max(l.hinted, prefetchKeys))
	right := l.guessed > 0 && 4*l.guessed >= 3*len(l.list.rows)
	maxKeys := min(2*l.guessed, l.fit, maxAhead)
	l.span, l.hinted, l.began, l.guessed = 0, len(next), a.lookups, 0
	if a.leave(l); !busy || len(a.streams) == maxStreams {
		l.list.free()
		return
	}
	l.list.reset(maxKeys + prefetchKeys*(l.rows.more+1))
	if l.add(next); right {
		limit := min(max(s.share.Beside(s.opt.CacheBytes)/4, minAheadBytes), maxAheadBytes)
		s.readList(l, later, maxKeys, int(max(limit-a.bytes, limit/int64(len(a.streams)+1))))
	}
	a.streams, a.bytes = append(a.streams, l), a.bytes+l.list.memory()
}

// readList extends the list of a stream to maxKeys keys, and reads as many of them as fit in limit bytes.
func (s *core) readList(l *hintStream, later iter.Seq[[]byte], maxKeys, limit int) {
	if later != nil && len(l.list.rows) < maxKeys {
		s.listLater(l, later, maxKeys, limit)
	}
	keys := l.list.size()
	filled := l.list.read(s.base, limit)
	if l.fit = 0; filled > 0 {
		l.fit = limit / 8 * 7 / (keys/len(l.list.rows) + (l.list.size()-keys)/filled)
	}
}

// add adds the hinted keys to the list, if their lookup would read the backing store.
func (l *hintStream) add(hints [][]byte) {
	l.span += len(hints)
	for _, hint := range hints {
		for n := range l.rows.more + 1 {
			if key, hash, ok := l.cold(l.rows.row(hint, n)); ok {
				l.list.add(hash, key)
			}
		}
	}
}

// listLater consumes hints until the list has maxKeys keys or limit bytes, or until too few of the hints need the
// backing store.
func (s *core) listLater(l *hintStream, later iter.Seq[[]byte], maxKeys, limit int) {
	hints := make([][]byte, 0, prefetchKeys)
	for hint := range later {
		if hints = append(hints, hint); len(hints) < prefetchKeys {
			continue
		}
		s.prefetchCold(hints, l.rows)
		l.add(hints)
		if hints = hints[:0]; len(l.list.rows) >= maxKeys || l.list.size() >= limit || l.span >= maxKeys*minAhead {
			return
		}
	}
	l.add(hints)
}

// leave removes a stream, and frees the lists of idle ones.
func (a *ahead) leave(l *hintStream) {
	a.streams = slices.DeleteFunc(a.streams, func(one *hintStream) bool {
		idle := a.lookups-one.seen > idleStream
		if one == l || idle {
			a.bytes -= one.list.memory()
		}
		if idle {
			one.forget()
		}
		return one == l || idle
	})
}

// find counts a lookup in the backing store, and returns its result if it was read ahead.
func (a *ahead) find(hash uint64, key []byte) (body []byte, ok, read bool) {
	a.lookups++
	for _, l := range a.streams {
		if r := l.list.find(hash, key); r != nil {
			if l.guessed++; r.read {
				body, ok, read = l.list.at(r.body), r.ok, true
			}
		}
	}
	return body, ok, read
}

// invalidate discards the value that was read ahead for a key. Call it before the key changes in the backing store.
func (a *ahead) invalidate(hash uint64, key []byte) {
	for _, l := range a.streams {
		if r := l.list.find(hash, key); r != nil {
			r.read = false
		}
	}
}

// forget empties all lists. Call it before the backing store changes, unless invalidate is called for each changed key.
func (a *ahead) forget() {
	for _, l := range a.streams {
		l.forget()
	}
	a.streams, a.bytes = nil, 0
}

func (l *hintStream) forget() { l.list, l.span = aheadList{}, 0 }
