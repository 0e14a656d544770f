// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"iter"
	"slices"
)

// An ahead has the keys of coming lookups that only the base can have. Read together and in key order, they share
// the base's filters, indexes and blocks: the more keys, the less each costs.
type ahead struct {
	lanes   []*lane // those that have a list
	bytes   int64   // memory of their lists
	lookups int64   // that went beyond the layers
}

// A lane follows one sequence of hints, such as the records of one input: sequences move at different speeds, and one may be
// wrong. Its keys are read only if most of its last list was asked for, and a list is at most twice as long as that part.
type lane struct {
	rows rowsOf
	cold func(row []byte) (key []byte, hash uint64, ok bool) // the key that the row's lookup would read from the base
	list aheadList
	fit  int // keys for which the next list has memory, by the values of the last one

	span    int   // hints that the list was made of
	hinted  int   // hints since it was made
	began   int64 // ahead.lookups at that time
	guessed int   // lookups since then that are in the list
	seen    int64 // ahead.lookups at the last hint
}

const (
	leastAhead = 8        // a list is made if one of so many hints led to a lookup in the base
	mostAhead  = 16 << 10 // keys of a list
	mostLanes  = 8        // with a list: each lookup asks them all
	idleLane   = 64 << 10 // lookups without a hint, after which a lane loses its list

	leastAheadBytes, mostAheadBytes = 256 << 10, 8 << 20 // bounds of the limit of all lists, which follows the store's memory
)

// newLane returns a lane for lookups of single rows.
func (s *core) newLane(rows rowsOf) *lane {
	return &lane{rows: rows, cold: func(key []byte) ([]byte, uint64, bool) {
		hash := s.hash(key)
		return key, hash, !s.filter.lacks(hash, key) && !s.young.has(hash, key) && !s.old.has(hash, key) && s.needsBase(hash, key)
	}}
}

// readAhead takes the next hints of a lane, and makes a new list when the last one is used up. later may be nil.
func (s *core) readAhead(l *lane, next [][]byte, later iter.Seq[[]byte]) {
	a := &s.ahead
	next = next[:min(len(next), warmKeys)]
	if l.seen = a.lookups; l.hinted+len(next)/2 < l.span {
		l.hinted += len(next)
		return
	}
	busy := (a.lookups-l.began)*leastAhead >= int64(max(l.hinted, warmKeys))
	right := l.guessed > 0 && 4*l.guessed >= 3*len(l.list.rows)
	most := min(2*l.guessed, l.fit, mostAhead)
	l.span, l.hinted, l.began, l.guessed = 0, len(next), a.lookups, 0
	if a.leave(l); !busy || len(a.lanes) == mostLanes {
		l.list.free()
		return
	}
	l.list.reset(most + warmKeys*(l.rows.more+1))
	if l.add(next); right {
		limit := min(max(s.share.Beside(s.opt.CacheBytes)/4, leastAheadBytes), mostAheadBytes)
		s.readList(l, later, most, int(max(limit-a.bytes, limit/int64(len(a.lanes)+1))))
	}
	a.lanes, a.bytes = append(a.lanes, l), a.bytes+l.list.memory()
}

// readList extends the list of a lane to most keys, and reads as many of them as fit into limit bytes.
func (s *core) readList(l *lane, later iter.Seq[[]byte], most, limit int) {
	if later != nil && len(l.list.rows) < most {
		s.listLater(l, later, most, limit)
	}
	keys := l.list.size()
	filled := l.list.read(s.base, limit)
	if l.fit = 0; filled > 0 {
		l.fit = limit / 8 * 7 / (keys/len(l.list.rows) + (l.list.size()-keys)/filled)
	}
}

// add lists the keys of those hints whose lookup would read the base.
func (l *lane) add(hints [][]byte) {
	l.span += len(hints)
	for _, hint := range hints {
		for n := range l.rows.more + 1 {
			if key, hash, ok := l.cold(l.rows.row(hint, n)); ok {
				l.list.add(hash, key)
			}
		}
	}
}

// listLater takes hints until the list has most keys or limit bytes, or too few of them are for the base.
func (s *core) listLater(l *lane, later iter.Seq[[]byte], most, limit int) {
	hints := make([][]byte, 0, warmKeys)
	for hint := range later {
		if hints = append(hints, hint); len(hints) < warmKeys {
			continue
		}
		s.warmCold(hints, l.rows)
		l.add(hints)
		if hints = hints[:0]; len(l.list.rows) >= most || l.list.size() >= limit || l.span >= most*leastAhead {
			return
		}
	}
	l.add(hints)
}

// leave removes a lane, and frees the lists of idle ones.
func (a *ahead) leave(l *lane) {
	a.lanes = slices.DeleteFunc(a.lanes, func(one *lane) bool {
		idle := a.lookups-one.seen > idleLane
		if one == l || idle {
			a.bytes -= one.list.memory()
		}
		if idle {
			one.forget()
		}
		return one == l || idle
	})
}

// find counts a lookup in the base, and returns its result if it was read ahead.
func (a *ahead) find(hash uint64, key []byte) (body []byte, ok, read bool) {
	a.lookups++
	for _, l := range a.lanes {
		if r := l.list.find(hash, key); r != nil {
			if l.guessed++; r.read {
				body, ok, read = l.list.at(r.body), r.ok, true
			}
		}
	}
	return body, ok, read
}

// outdate is called before a key changes in the base.
func (a *ahead) outdate(hash uint64, key []byte) {
	for _, l := range a.lanes {
		if r := l.list.find(hash, key); r != nil {
			r.read = false
		}
	}
}

// forget empties all lists. It is called before the base changes in any other way.
func (a *ahead) forget() {
	for _, l := range a.lanes {
		l.forget()
	}
	a.lanes, a.bytes = nil, 0
}

func (l *lane) forget() { l.list, l.span = aheadList{}, 0 }
