// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"github.com/millrace/millrace/internal/statestore/bloom"
	"github.com/millrace/millrace/internal/statestore/keyenc"
)

// bufferKeys is a Bloom filter of the keys in a write buffer. It is for stores with a key cache (keycache.go), which
// have dozens of write buffers. Without filters, searching them all would cost more than reading the backing store. The
// filter is built only after the buffer has been searched many times.
type bufferKeys struct {
	filter   *bloom.Filter // of escaped keys; nil: not made yet
	searches int
}

// keysBytes returns the memory that the write buffer's filter has or will have.
func (l *WriteBuffer) keysBytes() int64 {
	if l.rows == nil || l.index.size > 0 {
		return 0
	}
	return 2 * int64(len(l.recs))
}

// buffersWith returns the write buffers that may have rows of an encoded key.
func (s *core) buffersWith(key []byte) (buffers []*WriteBuffer) {
	s.keyCacheKeyBuf = keyenc.AppendEscaped(s.keyCacheKeyBuf[:0], key)
	hash := s.hash(s.keyCacheKeyBuf)
	for _, l := range s.buffers {
		if l.keys.filter != nil && l.keys.filter.Lacks(hash) {
			continue
		}
		buffers = append(buffers, l)
		if l.keys.searches++; l.keys.searches == len(l.recs)/keysPerSearch+1 && l.keysBytes() > 0 {
			s.filterKeys(l)
		}
	}
	return buffers
}

func (s *stack) filterKeys(l *WriteBuffer) {
	l.keys.filter = bloom.New(l.keysBytes())
	for i := range l.recs {
		if row := l.key(i); len(row) >= l.rows.Least() {
			l.keys.filter.Add(s.hash(l.rows.Key(row)))
		}
	}
}
