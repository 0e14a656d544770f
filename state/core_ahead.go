// SPDX-License-Identifier: Apache-2.0

package state

import "iter"

// An ahead has the keys of the next records that only the base can have. Read together and in key order, they share
// the base's filters, indexes and blocks: the more keys, the less each costs. The keys are guesses. So they are read only
// if most of the last list was asked for, and a list is at most twice as long as that part.
type ahead struct {
	list aheadList
	fit  int // keys for which the next list has memory, by the values of the last one

	span    int // hints that the list was made of
	hinted  int // hints since it was made
	lookups int // that went beyond the layers since then
	guessed int // those of them that are in the list
}

const (
	leastAhead = 8        // a list is made if one of so many hints led to a lookup in the base
	mostAhead  = 16 << 10 // keys of a list

	leastAheadBytes, mostAheadBytes = 256 << 10, 8 << 20 // bounds of a list's limit, which follows the store's memory
	spareAheadBytes                 = 16 << 10           // kept while no list is needed
)

// readAhead takes the keys of the next records, and makes a new list when the last one is used up. later may be nil.
func (s *core[V]) readAhead(next [][]byte, later iter.Seq[[]byte], row rowOf) {
	a := &s.ahead
	if a.hinted+len(next)/2 < a.span {
		a.hinted += len(next)
		return
	}
	busy := a.lookups*leastAhead >= max(a.hinted, warmKeys)
	right := a.guessed > 0 && 4*a.guessed >= 3*len(a.list.rows)
	most := min(2*a.guessed, a.fit, mostAhead)
	a.span, a.hinted, a.lookups, a.guessed = 0, len(next), 0, 0
	if !busy {
		a.forget()
		return
	}
	a.list.reset(most + warmKeys)
	if s.listAhead(next, row); !right {
		return
	}
	limit := int(min(max(s.opt.Budget.beside(s.opt.CacheBytes)/4, leastAheadBytes), mostAheadBytes))
	if later != nil && len(a.list.rows) < most {
		s.listLater(later, row, most, limit)
	}
	keys := a.list.size()
	filled := a.list.read(s.base, limit)
	if a.fit = 0; filled > 0 {
		a.fit = limit / 8 * 7 / (keys/len(a.list.rows) + (a.list.size()-keys)/filled)
	}
}

// listAhead lists the keys of those hints whose lookup would read the base.
func (s *core[V]) listAhead(hints [][]byte, row rowOf) {
	s.ahead.span += len(hints)
	for _, key := range hints {
		key = row.of(key)
		if hash := s.hash(key); !s.young.has(hash, key) && !s.old.has(hash, key) && s.needsBase(hash, key) {
			s.ahead.list.add(hash, key)
		}
	}
}

// listLater takes hints until the list has most keys or limit bytes, or too few of them are for the base.
func (s *core[V]) listLater(later iter.Seq[[]byte], row rowOf, most, limit int) {
	a, hints := &s.ahead, make([][]byte, 0, warmKeys)
	for hint := range later {
		if hints = append(hints, hint); len(hints) < warmKeys {
			continue
		}
		var hashes [warmKeys]uint64
		var found [warmKeys]uint32
		s.warmPlaces(s.hashesOf(&hashes, hints, row), found[:])
		s.listAhead(hints, row)
		if hints = hints[:0]; len(a.list.rows) >= most || a.list.size() >= limit || a.span >= most*leastAhead {
			return
		}
	}
	s.listAhead(hints, row)
}

// find counts a lookup in the base, and returns its result if it was read ahead.
func (a *ahead) find(hash uint64, key []byte) (body []byte, ok, read bool) {
	a.lookups++
	r := a.list.find(hash, key)
	if r == nil {
		return nil, false, false
	}
	a.guessed++
	return a.list.at(r.body), r.ok, r.read
}

// outdate is called before a key changes in the base.
func (a *ahead) outdate(hash uint64, key []byte) {
	if r := a.list.find(hash, key); r != nil {
		r.read = false
	}
}

// forget empties the list. It is called before the base changes in any other way.
func (a *ahead) forget() {
	if a.list.memory() > spareAheadBytes {
		a.list = aheadList{}
	}
	a.list.rows, a.span = a.list.rows[:0], 0
}
