// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/plan"
)

// twoToOne returns a mover of a store's two partitions into one, and what it writes.
func twoToOne(format plan.RowFormat) (*rowMover, *[]plan.Raw) {
	j := &journal{
		Layout: &layout.Layout{
			Sources: map[string]layout.Source{"in": {Partitions: 2}},
			Stores:  []layout.Store{{Changelog: "log", Place: layout.Place{Like: "in"}, Rows: plan.Rows{Format: format, Foreign: &plan.Foreign{Answers: "in"}}}},
		},
		Before: map[string]oldTopic{"in": {Metadata: []string{"", ""}}}, After: map[string]int32{"in": 1},
	}
	var written []plan.Raw
	return newRowMover(j, "log", func(_ int32, r *plan.Raw) error { written = append(written, *r); return nil }), &written
}

func TestRetriesOfTwoPartitionsKeepTheirOrderInOne(t *testing.T) {
	m, written := twoToOne(plan.RetryRows)
	for partition, values := range []string{"abc", "xyz"} {
		m.begin(int32(partition))
		var err error
		for number, v := range []byte(values) {
			row := []byte{0, 0, 0, 0, 3, values[0], 3, v, 0} // no times, no headers, key, value, no source
			err = cmp.Or(err, m.move(&plan.Raw{Key: binary.BigEndian.AppendUint64(nil, uint64(number)), Value: row}))
		}
		if err := cmp.Or(err, m.move(&plan.Raw{Key: make([]byte, 8)}), m.end()); err != nil { // the first is done with
			t.Fatal(err)
		}
	}
	got := ""
	for _, r := range *written {
		got += fmt.Sprintf("%d%c ", binary.BigEndian.Uint64(r.Key), r.Value[7])
	}
	if want := "0b 1c 2y 3z "; got != want {
		t.Errorf("numbers and values: %q, want %q", got, want)
	}
}

func TestTheClockOfTwoPartitionsLetsNoRowExpire(t *testing.T) {
	m, written := twoToOne(plan.WindowRows)
	for partition, c := range []clock{{50, 60, 9}, {70, 80, 3}} {
		m.begin(int32(partition))
		if err := cmp.Or(m.move(c.record()), m.end()); err != nil {
			t.Fatal(err)
		}
	}
	if err, want := m.finish(), (clock{50, 80, 9}).record(); err != nil || len(*written) != 1 || !bytes.Equal((*written)[0].Value, want.Value) {
		t.Errorf("written: %v, %v, want %v", *written, err, want)
	}
}

// The changelog may have lost some slices of a window that has expired.
func TestSlidingWindowsThatHadExpiredDoNotComeBack(t *testing.T) {
	m, written := twoToOne(plan.SliceRows)
	m.store.Rows.Slices = &plan.Slices{SizeMs: 101, AdvanceMs: 1, KeptMs: 200, Sliding: true}
	m.begin(m.hash.Of([]byte("k"), 2))
	m.gone = 500
	var rows []plan.Raw
	for _, r := range [][2]uint32{{500, 0}, {500, 40}, {501, 0}, {530, 40}} { // start and seq
		e := binary.BigEndian
		rows = append(rows, plan.Raw{Key: e.AppendUint32(e.AppendUint64([]byte("k"), uint64(r[0])), r[1]), Value: []byte{1}})
		if err := m.move(&rows[len(rows)-1]); err != nil {
			t.Fatal(err)
		}
	}
	if !reflect.DeepEqual(*written, rows[2:]) {
		t.Errorf("written: %v, want %v", *written, rows[2:])
	}
}

func TestPatternsForgetTheOffsetsOfTheOldPartition(t *testing.T) {
	partials := plan.Raw{Key: []byte("\x02k"), Value: append(binary.AppendVarint([]byte{2, 4, 6}, 1<<40), "rest"...)}
	if !forgetOrigin(nil, &partials) || string(partials.Value) != "\x02\x04\x06\x01rest" {
		t.Errorf("partial matches: %q", partials.Value)
	}
	last := int64(math.MinInt64)
	for _, origin := range []int64{math.MinInt64 + 1, 0, 1 << 50} {
		early := plan.Raw{Key: binary.BigEndian.AppendUint64([]byte("\x01........"), math.MaxInt64-uint64(origin))}
		forgetOrigin(nil, &early)
		number := int64(math.MaxInt64 - binary.BigEndian.Uint64(early.Key[9:]))
		if number >= 0 || number <= last {
			t.Errorf("the early event of origin %d has the number %d, after %d", origin, number, last)
		}
		last = number
	}
}

func FuzzRows(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x01kleft, and what follows"), []byte("\x00\x03k\x02"))
	f.Add([]byte(clockKey), make([]byte, 20))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		for name := range formats {
			m, written := twoToOne(name)
			m.begin(0)
			err := cmp.Or(m.move(&plan.Raw{Key: append([]byte{}, key...), Value: append([]byte{}, value...)}), m.end(), m.finish())
			if _, refused := errors.AsType[permanentError](err); refused == (len(*written) == 1) {
				t.Errorf("%s: %d rows are written, with error %v", name, len(*written), err)
			}
		}
	})
}
