// SPDX-License-Identifier: Apache-2.0

package sst_test

import (
	"errors"
	"io"
	"testing"

	"github.com/millrace/millrace/state/rocksdb/internal/sst"
)

// The tests of package rocksdb have the library read tables.

func TestKeysMustAscend(t *testing.T) {
	for _, c := range []struct {
		first, second string
		want          error
	}{{"", "a", nil}, {"a", "a\x00", nil}, {"ab", "b", nil}, {"", "", sst.ErrOrder}, {"ab", "a", sst.ErrOrder}, {"b", "ab", sst.ErrOrder}} {
		w := sst.NewWriter(io.Discard, 2)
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
		w := sst.NewWriter(&failing{nth}, 2)
		w.Put([]byte("a"), make([]byte, 1<<20))
		w.Put([]byte("b"), make([]byte, 1<<20))
		if err := w.Finish(); !errors.Is(err, errFull) {
			t.Errorf("write %d: %v", nth, err)
		}
	}
}
