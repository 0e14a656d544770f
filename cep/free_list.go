// SPDX-License-Identifier: Apache-2.0

package cep

// A freeList holds unused memory for reuse. When the last partial match of a key ends, its memory goes here, and the
// next key that starts a match takes it.
type freeList[T any] struct{ all []T }

// maxFree is the usual limit on the list's length. It is small because one entry may be as large as a key's whole
// state.
const maxFree = 16

// take returns the entry that was given last, or the zero value if there is none.
func (s *freeList[T]) take() (one T) {
	if last := len(s.all) - 1; last >= 0 {
		one, s.all = s.all[last], s.all[:last]
	}
	return one
}

func (s *freeList[T]) give(one T) { s.giveUpTo(one, maxFree) }

func (s *freeList[T]) giveUpTo(one T, most int) {
	if len(s.all) < most {
		s.all = append(s.all, one)
	}
}
