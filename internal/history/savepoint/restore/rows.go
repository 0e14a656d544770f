// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"bytes"

	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/extsort"
)

// sortMemory bounds the memory for the rows of a table. The rest is in a temporary file.
const sortMemory = 32 << 20

// A side tells the records of the savepoint from the present ones.
type side byte

const (
	then side = iota
	now
)

// rows finds the last record of each key, for both sides.
type rows struct {
	sorter *extsort.Sorter // a value is the side, and the record without its key
	value  []byte
}

func newRows() *rows { return &rows{sorter: extsort.New("", sortMemory)} }

func (s *rows) close() error { return s.sorter.Close() }

// add adds a record. Those of one side must come in the order of their offsets.
func (s *rows) add(of side, r *plan.Raw) error {
	if r.Key == nil { // not a row
		return nil
	}
	rest := *r
	rest.Key = nil
	s.value = savepoint.AppendRecord(append(s.value[:0], byte(of)), &rest)
	return s.sorter.Add(r.Key, s.value)
}

// each calls fn for each key, with its last records of both sides. A side that lacks the key has nil. The records are
// valid during the call.
func (s *rows) each(fn func(was, is *plan.Raw) error) error {
	key := []byte{}    // not nil, which would be a null
	var last [2][]byte // encoded, by side; empty: none
	var decoded [2]plan.Raw
	flush := func() error {
		var records [2]*plan.Raw
		for of, b := range last {
			if len(b) == 0 {
				continue
			}
			if err := savepoint.DecodeRecord(b, &decoded[of]); err != nil {
				return err
			}
			decoded[of].Key, records[of], last[of] = key, &decoded[of], b[:0]
		}
		if records == [2]*plan.Raw{} {
			return nil
		}
		return fn(records[then], records[now])
	}
	if err := s.sorter.Each(func(next, value []byte) error {
		if !bytes.Equal(next, key) {
			if err := flush(); err != nil {
				return err
			}
			key = append(key[:0], next...)
		}
		last[value[0]] = append(last[value[0]][:0], value[1:]...)
		return nil
	}); err != nil {
		return err
	}
	return flush()
}
