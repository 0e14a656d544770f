// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
)

// listed are rows in memory.
type listed struct {
	statestore.RawRows
	rows [][]byte // place, value, place, ...
	at   int
}

func (l *listed) Next() bool       { l.at += 2; return l.at <= len(l.rows) }
func (l *listed) Place() []byte    { return l.rows[l.at-2] }
func (l *listed) Value() []byte    { return l.rows[l.at-1] }
func (l *listed) Timestamp() int64 { return int64(l.at) - 4 }

// sent writes rows as an instance sends them.
func sent(rows [][]byte) []byte {
	var b []byte
	for l := (&listed{rows: rows}); l.Next(); {
		b = appendRow(b, l)
	}
	return append(b, 0)
}

func rowsOf(answer []byte) statestore.RawRows {
	return newRowReader(io.NopCloser(bytes.NewReader(answer)))
}

// read gives the rows of an answer.
func read(answer []byte) (rows [][]byte, err error) {
	in := rowsOf(answer)
	for in.Next() {
		rows = append(rows, bytes.Clone(in.Place()), bytes.Clone(in.Value()))
	}
	return rows, errors.Join(in.Err(), in.Close())
}

func TestAnAnswerThatIsCutOffIsAnError(t *testing.T) {
	rows := [][]byte{{}, {}, []byte("key"), bytes.Repeat([]byte("v"), 100_000), {0}, []byte("x")}
	answer := sent(rows)
	if got, err := read(answer); err != nil || !slices.EqualFunc(got, rows, bytes.Equal) || got[0] == nil {
		t.Errorf("got %d rows, %v", len(got)/2, err)
	}
	for _, n := range []int{0, 1, 2, 5, 50_000, len(answer) - 2, len(answer) - 1} {
		if _, err := read(answer[:n]); !errors.Is(err, errCut) {
			t.Errorf("%d of %d bytes give %v", n, len(answer), err)
		}
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add(sent([][]byte{[]byte("key"), []byte("value")}))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0x7f})
	f.Fuzz(func(t *testing.T, answer []byte) {
		rows, err := read(answer)
		if err != nil {
			return
		}
		if again, err := read(sent(rows)); err != nil || !slices.EqualFunc(again, rows, bytes.Equal) {
			t.Errorf("%q is read as %q, and that as %q, %v", answer, rows, again, err)
		}
	})
}
