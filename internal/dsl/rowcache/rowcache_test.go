// SPDX-License-Identifier: Apache-2.0

package rowcache_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/dsl/rowcache"
)

func keys(all ...[]byte) func(func([]byte) bool) { return slices.Values(all) }

// misses asks for the keys [from, to), whose rows are their numbers, and returns how many were read.
func misses(t *testing.T, c *rowcache.Cache[int], from, to int) (n int) {
	t.Helper()
	for i := from; i < to; i++ {
		got, err := c.Get(fmt.Append(nil, i), func(key []byte) (int, int, error) {
			n++
			row, err := strconv.Atoi(string(key))
			return row, 100, err
		})
		if got != i || err != nil {
			t.Fatalf("Get(%d) = %d, %v", i, got, err)
		}
	}
	return n
}

func upTo(limit int64) func(int64) bool { return func(bytes int64) bool { return bytes <= limit } }

func TestARowIsReadAgainOnlyAfterItHasChanged(t *testing.T) {
	c := rowcache.New[int]()
	if first, second := misses(t, c, 0, 1000), misses(t, c, 0, 1000); first != 1000 || second != 0 {
		t.Errorf("%d and then %d rows were read, want 1000 and 0", first, second)
	}
	for range 10_000 { // the memory of forgotten rows is used again
		c.Forget(keys([]byte("7")))
		if first, second := misses(t, c, 7, 8), misses(t, c, 7, 8); first != 1 || second != 0 {
			t.Fatalf("a changed row was read %d and then %d times, want 1 and 0", first, second)
		}
	}
	if n := misses(t, c, 0, 1000); n > 20 { // those in its slot
		t.Errorf("%d other rows were forgotten", n)
	}
}

func TestARowThatChangesWhileItIsReadIsNotKept(t *testing.T) {
	c, key := rowcache.New[int](), []byte("1")
	for range 2 { // an empty slot, and one with a mark
		_, _ = c.Get(key, func([]byte) (int, int, error) {
			c.Forget(keys(key))
			return -1, 0, nil
		})
	}
	misses(t, c, 1, 2)
}

func TestAFailedReadIsNotKept(t *testing.T) {
	c, want := rowcache.New[int](), errors.New("no disk")
	if _, err := c.Get([]byte("1"), func([]byte) (int, int, error) { return 0, 0, want }); !errors.Is(err, want) {
		t.Errorf("Get: %v, want %v", err, want)
	}
	misses(t, c, 1, 2)
}

func TestACacheFollowsItsKeysAndItsMemory(t *testing.T) {
	const rows = 20_000 // of some 150 bytes
	c := rowcache.New[int]()
	settled := func(limit int64, from, to int) int {
		for range 3 {
			misses(t, c, from, to)
			c.Fit(upTo(limit))
		}
		misses(t, c, from, to)
		return misses(t, c, from, to)
	}
	if n := settled(1<<30, 0, rows); n != 0 {
		t.Errorf("with room for all, %d rows were read", n)
	}
	c.Fit(func(bytes int64) bool {
		if bytes > 4<<20 {
			t.Errorf("%d bytes are reserved for 3 MB", bytes)
		}
		return true
	})
	if n := settled(1<<20, 0, rows); n < rows/2 || n > rows*3/4 {
		t.Errorf("with room for a third, %d of %d rows were read", n, rows)
	}
	for range 10 {
		settled(1<<20, rows, rows+2000)
	}
	if n := misses(t, c, rows, rows+2000); n != 0 {
		t.Errorf("%d of the keys that are in use now were read", n)
	}
}

func TestReadersSeeEachChangeOnceItIsAnnounced(t *testing.T) {
	c := rowcache.New[int64]()
	var stored, announced [4]atomic.Int64
	var ended atomic.Bool
	var readers sync.WaitGroup
	read := func(key []byte) (int64, int, error) { return stored[key[0]].Load(), 0, nil }
	for range 3 {
		readers.Go(func() {
			for i := byte(0); !ended.Load(); i = (i + 1) % 4 {
				least := announced[i].Load()
				if got, _ := c.Get([]byte{i}, read); got < least {
					t.Errorf("key %d has version %d after %d was announced", i, got, least)
					return
				}
			}
		})
	}
	for version := range int64(200_000) {
		i := byte(version % 4)
		stored[i].Store(version)
		c.Forget(keys([]byte{i}))
		announced[i].Store(version)
	}
	ended.Store(true)
	readers.Wait()
}
