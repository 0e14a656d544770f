// SPDX-License-Identifier: Apache-2.0

package memdb

// A Scan moves through a table.
type Scan struct {
	t        *Table
	block, i int
}

// Scan returns a scan, which must be positioned with Seek or Last.
func (t *Table) Scan() Scan { return Scan{t: t} }

// At reports whether the scan is at an entry.
func (s *Scan) At() bool { return s.block >= 0 && s.block < len(s.t.blocks) }

// Seek moves to the first key that is not less than key.
func (s *Scan) Seek(key []byte) {
	s.block, s.i = s.t.seek(key), 0
	if s.At() {
		b := s.t.blocks[s.block].block
		if s.i, _ = b.search(key, 0); s.i == len(b.recs) {
			s.block, s.i = s.block+1, 0
		}
	}
}

// Last moves to the last key.
func (s *Scan) Last() {
	s.block, s.i = len(s.t.blocks), 0
	s.Prev()
}

// Next moves to the next greater key.
func (s *Scan) Next() {
	if s.i++; s.i == len(s.t.blocks[s.block].block.recs) {
		s.block, s.i = s.block+1, 0
	}
}

// Prev moves to the next smaller key.
func (s *Scan) Prev() {
	if s.i--; s.i >= 0 {
		return
	}
	if s.block--; s.block >= 0 {
		s.i = len(s.t.blocks[s.block].block.recs) - 1
	}
}

// Key returns the key of the entry.
func (s *Scan) Key() []byte { return s.t.blocks[s.block].block.key(s.i) }

// Value returns the value of the entry.
func (s *Scan) Value() []byte { return s.t.blocks[s.block].block.value(s.i) }
