// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"github.com/millrace/millrace/internal/statestore/bloom"
	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// layerKeys tells of most keys that a layer has no row of them. A store with a shelf has dozens of layers, and a search
// in each would cost more than the read of the base. Like a [layerIndex], it is made once the searches are many.
type layerKeys struct {
	filter   *bloom.Filter // of escaped keys; nil: not made yet
	searches int
}

// keysBytes returns the memory that the layer's filter has or will have.
func (l *Layer) keysBytes() int64 {
	if l.rows == nil || l.index.size > 0 {
		return 0
	}
	return 2 * int64(len(l.recs))
}

// layersWith returns the layers that may have rows of an encoded key.
func (s *core) layersWith(key []byte) (layers []*Layer) {
	s.shelfKeyBuf = keyenc.AppendEscaped(s.shelfKeyBuf[:0], key)
	hash := s.hash(s.shelfKeyBuf)
	for _, l := range s.layers {
		if l.keys.filter != nil && l.keys.filter.Lacks(hash) {
			continue
		}
		layers = append(layers, l)
		if l.keys.searches++; l.keys.searches == len(l.recs)/keysPerSearch+1 && l.keysBytes() > 0 {
			s.filterKeys(l)
		}
	}
	return layers
}

func (s *stack) filterKeys(l *Layer) {
	l.keys.filter = bloom.New(l.keysBytes())
	for i := range l.recs {
		if row := l.key(i); len(row) >= l.rows.Least() {
			l.keys.filter.Add(s.hash(l.rows.Key(row)))
		}
	}
}
