// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/statetest"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// keeping is a serde whose values point into the bytes that it has decoded.
func keeping[T any](wrap func([]byte) T, unwrap func(T) []byte) serde.Serde[T] {
	return serde.Serde[T]{
		Name:   "keeping",
		Append: func(dst []byte, v T) ([]byte, error) { return append(dst, unwrap(v)...), nil },
		Decode: func(src []byte) (T, error) { return wrap(src), nil },
	}
}

func TestASerdeMayKeepItsInput(t *testing.T) {
	type blob struct{ b []byte }
	keys := keeping(func(b []byte) blob { return blob{b} }, func(v blob) []byte { return v.b })
	values := keeping(func(b []byte) [][]byte { return [][]byte{b} }, func(v [][]byte) []byte { return v[0] })
	s, _ := open(t, state.KeyValue[blob, [][]byte]("s").Keys(keys).Values(values), statestore.Options{})
	const rows = 200
	text := func(i int) []byte { return []byte(strconv.Itoa(100 + i)) }
	var changes []statestore.Change
	for i := range rows {
		changes = append(changes, statestore.Change{Key: text(i), Value: text(i)})
	}
	if err := errors.Join(s.Restore(changes, statestore.Header{Position: rows}), s.Restored(), s.Flush()); err != nil {
		t.Fatal(err)
	}
	for i := range 2 * rows {
		if v, _, ok, err := s.Get(blob{text(i % rows)}); !ok || string(v[0]) != string(text(i%rows)) {
			t.Fatalf("key %s has the row %s, %v", text(i%rows), v, err)
		}
	}
	place, value := text(1), text(2)
	key, v, err := s.DecodeRow(place, value)
	clear(place)
	if clear(value); err != nil || string(key.b) != "101" || string(v[0]) != "102" {
		t.Errorf("a query has the row %q %q, %v", key.b, v, err)
	}
}

func TestAStoreRejectsValuesThatItWouldNotKeep(t *testing.T) {
	type stats struct{ Mean, sum int64 }
	_ = stats{}.sum
	if _, err := statetest.Open[*statestore.KeyValueStore[string, stats]](state.KeyValue[string, stats]("s"), nil, statestore.Options{}); err == nil || !strings.Contains(err.Error(), "stats.sum is not exported") {
		t.Errorf("Open returns %v", err)
	}
}
