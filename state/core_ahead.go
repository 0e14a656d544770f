// SPDX-License-Identifier: Apache-2.0

package state

import (
	"bytes"
	"slices"
)

// An ahead lists the keys of the next records that only the base can have. One call of the base reads them for less
// than a call each. The keys are guesses, so they are read only while most of the last list was asked for.
type ahead struct {
	hashes []uint64
	keys   [][]byte // in data
	values []aheadValue
	data   []byte

	lookups int // that went beyond the layers since the list was made
	guessed int // those of them that are in the list
}

// An aheadValue is what the base has for a key of the list.
type aheadValue struct {
	body     []byte // in data
	ok, read bool
}

const (
	leastAhead = 8       // lookups in the base between two hints, below which no list is made
	aheadBytes = 1 << 18 // no value is kept once the list has this size
)

// readAhead makes the list anew, of the keys that wanted returns: those in the base for hints that the cache lacks.
func (s *stack) readAhead(hints [][]byte, wanted func(hint []byte) (hash uint64, key []byte, ok bool)) {
	a := &s.ahead
	busy, right := a.lookups >= leastAhead, a.guessed > 0 && 4*a.guessed >= 3*len(a.keys)
	if a.forget(); !busy {
		return
	}
	for _, hint := range hints {
		hash, key, ok := wanted(hint)
		if ok && s.needsBase(hash, key) && !slices.Contains(a.hashes, hash) {
			a.hashes, a.keys, a.values = append(a.hashes, hash), append(a.keys, a.keep(key)), append(a.values, aheadValue{})
		}
	}
	if right {
		_ = s.base.MultiGet(a.keys, func(i int, body []byte, ok bool) { // the lookup itself meets the error again
			if len(a.data)+len(body) <= aheadBytes {
				a.values[i] = aheadValue{a.keep(body), ok, true}
			}
		})
	}
}

// keep returns a copy of b.
func (a *ahead) keep(b []byte) []byte {
	a.data = append(a.data, b...)
	return a.data[len(a.data)-len(b):]
}

// find counts a lookup in the base, and returns its result if it was read ahead.
func (a *ahead) find(hash uint64, key []byte) aheadValue {
	a.lookups++
	i := slices.Index(a.hashes, hash)
	if i < 0 || !bytes.Equal(a.keys[i], key) {
		return aheadValue{}
	}
	a.guessed++
	return a.values[i]
}

// forget empties the list. It is called before the base changes.
func (a *ahead) forget() {
	*a = ahead{hashes: a.hashes[:0], keys: a.keys[:0], values: a.values[:0], data: a.data[:0]}
}
