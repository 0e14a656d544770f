// SPDX-License-Identifier: Apache-2.0

package extsort_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sys/extsort"
	"github.com/millrace/millrace/internal/testkit"
)

func TestTheOrderIsThatOfAStableSortWithAnyMemory(t *testing.T) {
	rnd := testkit.Rand(t)
	for _, c := range []struct{ entries, memory int }{{0, 100}, {50, 1}, {3000, 2000}, {3000, 1 << 20}} {
		dir := t.TempDir()
		s := extsort.New(dir, c.memory)
		var want [][2]string
		for i := range c.entries {
			entry := [2]string{strings.Repeat("k", rnd.IntN(12)) + fmt.Sprint(rnd.IntN(9))[:rnd.IntN(2)], fmt.Sprint(i)}
			want = append(want, entry)
			if err := s.Add([]byte(entry[0]), []byte(entry[1])); err != nil {
				t.Fatal(err)
			}
		}
		slices.SortStableFunc(want, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
		for pass := range 2 {
			var got [][2]string
			err := s.Each(func(key, value []byte) error {
				got = append(got, [2]string{string(key), string(value)})
				return nil
			})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%+v, pass %d: the entries are not sorted stably (error: %v)", c, pass, err)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("%+v: Close has left %v", c, left)
		}
	}
}
