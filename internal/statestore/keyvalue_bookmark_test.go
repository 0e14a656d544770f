// SPDX-License-Identifier: Apache-2.0

package statestore_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/state"
)

func TestABookmarkLeadsToItsKeyOrNowhere(t *testing.T) {
	for _, cache := range []int64{1, 2 << 10, 1 << 20} {
		t.Run(fmt.Sprint(cache), func(t *testing.T) {
			s, _ := open(t, state.KeyValue[int64, int64]("counts"), statestore.Options{CacheBytes: cache})
			rnd := rand.New(rand.NewPCG(1, uint64(cache)))
			var bookmarks [40]statestore.Bookmark
			now, committed := map[int64]int64{}, map[int64]int64{}
			followed := 0
			for step := range int64(5000) {
				key := rnd.Int64N(int64(len(bookmarks)))
				c := s.Bookmarked(bookmarks[key])
				if c != nil {
					followed++
				} else {
					var err error
					if c, err = s.Cell(key); err != nil {
						t.Fatal(err)
					}
					bookmarks[key] = s.Bookmark(c)
				}
				if want, ok := now[key]; c.Value != want || c.OK != ok {
					t.Fatalf("step %d: key %d has %d, %t, want %d, %t", step, key, c.Value, c.OK, want, ok)
				}
				switch n := rnd.IntN(100); {
				case n < 50:
					s.Set(c, step, step)
					now[key] = step
				case n < 60:
					s.Unset(c, step)
					delete(now, key)
				case n < 64:
					commit(t, s, step)
					committed = maps.Clone(now)
				case n < 66:
					s.Discard()
					now = maps.Clone(committed)
				case n < 67:
					s.Shrink(0)
				}
			}
			if followed == 0 {
				t.Error("no bookmark led anywhere")
			}
		})
	}
}
