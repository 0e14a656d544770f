// SPDX-License-Identifier: Apache-2.0

package cep

// spares is memory that nobody uses and that is taken again: keys whose last partial match ends leave
// theirs to those in which one begins.
type spares[T any] struct{ all []T }

// maxSpares is so few since each may have held all the partial matches of a key.
const maxSpares = 16

// take returns what was given last, the zero value if nothing is left.
func (s *spares[T]) take() (one T) {
	if last := len(s.all) - 1; last >= 0 {
		one, s.all = s.all[last], s.all[:last]
	}
	return one
}

func (s *spares[T]) give(one T) { s.giveUpTo(one, maxSpares) }

func (s *spares[T]) giveUpTo(one T, most int) {
	if len(s.all) < most {
		s.all = append(s.all, one)
	}
}
