// SPDX-License-Identifier: Apache-2.0

package sst_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/state/rocksdb/internal/sst"
)

// The tests of package rocksdb have the library read tables.

func TestKeysMustAscend(t *testing.T) {
	for _, c := range []struct {
		first, second string
		want          error
	}{{"", "a", nil}, {"a", "a\x00", nil}, {"ab", "b", nil}, {"", "", sst.ErrOrder}, {"ab", "a", sst.ErrOrder}, {"b", "ab", sst.ErrOrder}} {
		w := sst.NewWriter(io.Discard, 2, sst.Format{})
		w.Put([]byte(c.first), nil)
		w.Delete([]byte(c.second))
		if err := w.Finish(); !errors.Is(err, c.want) {
			t.Errorf("%q before %q: %v, want %v", c.first, c.second, err, c.want)
		}
	}
}

// failing fails only its nth write.
type failing struct{ nth int }

var errFull = errors.New("the disk is full")

func (f *failing) Write(b []byte) (int, error) {
	if f.nth--; f.nth == 0 {
		return 0, errFull
	}
	return len(b), nil
}

func TestFinishReturnsTheErrorOfAnyWrite(t *testing.T) {
	for nth := 1; nth <= 3; nth++ {
		w := sst.NewWriter(&failing{nth}, 2, sst.Format{})
		w.Put([]byte("a"), make([]byte, 1<<20))
		w.Put([]byte("b"), make([]byte, 1<<20))
		if err := w.Finish(); !errors.Is(err, errFull) {
			t.Errorf("write %d: %v", nth, err)
		}
	}
}

// sizeOf returns the bytes of a table of so many rows.
func sizeOf(t *testing.T, f sst.Format, rows int, row func(n int) (key, value []byte)) int {
	var table bytes.Buffer
	w := sst.NewWriter(&table, rows, f)
	for n := range rows {
		w.Put(row(n))
	}
	if err := w.Finish(); err != nil {
		t.Fatal(err)
	}
	return table.Len()
}

func TestRowsAreCompressedSoonAfterOthersThatCouldNotBe(t *testing.T) {
	noise := rand.NewChaCha8([32]byte{})
	for random := 8000; random < 8300; random += 60 {
		size := sizeOf(t, sst.Format{Compressed: true}, random+1000, func(n int) (key, value []byte) {
			if value = make([]byte, 1000); n < random {
				_, _ = noise.Read(value)
			}
			return fmt.Appendf(nil, "%05d", n), value
		})
		if rest := size - random*1021; rest > 120_000 {
			t.Errorf("a million zeros after %d random values take %d bytes", random, rest)
		}
	}
}

func TestTheIndexHasOnlyTheBeginningsOfLongKeys(t *testing.T) {
	size := sizeOf(t, sst.Format{}, 200, func(n int) (key, value []byte) { return fmt.Appendf(nil, "%-5000d", 1000+n), nil })
	if size > 1_050_000 {
		t.Errorf("a million bytes of keys take %d", size)
	}
}
