// SPDX-License-Identifier: Apache-2.0

package order_test

import (
	"encoding/hex"
	"math"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

var aKey = order.Key{Time: 1005, Source: 1, Partition: 3, Offset: 300, Path: 2 << 48}

// child returns the key of a result of a result, and so on. A negative number stands for one of the last results.
func child(k order.Key, numbers ...int) order.Key {
	for _, n := range numbers {
		k.Path = k.ChildPath(max(n, -n), n < 0)
	}
	return k
}

func TestStampsAndCursorsKeepTheirFormat(t *testing.T) {
	stamp, cursor := order.Stamp{Writer: 3, Key: aKey}, order.Cursor{Last: aKey, Count: 9, Next: []int64{0, 12, 3, 210, 10}}
	if got, want := hex.EncodeToString(stamp.Append(nil, 1000)), "040a0203ac028004"; got != want {
		t.Errorf("stamp = %s, want %s", got, want)
	}
	if got, want := hex.EncodeToString(cursor.Append(nil, 10)), "da0f0203ac028004090a000200c801"; got != want {
		t.Errorf("cursor = %s, want %s", got, want)
	}
}

func TestACursorHoldsWhereItsPartitionGoesOnElsewhere(t *testing.T) {
	committed := (&order.Cursor{Next: []int64{0, 20}}).Append(nil, 10)
	if c := order.ReadCursor(committed, 15); !c.Has(0, 19) || c.Has(0, 20) {
		t.Errorf("behind deleted records it has %v, want what it had", c.Next)
	}
	if c := order.ReadCursor(committed, 5); c.Has(0, 5) {
		t.Errorf("in a log that was cut it has %v, want none of the new records", c.Next)
	}
}

func TestResultsFollowTheirCauseDepthFirst(t *testing.T) {
	readFirst, first, next := order.Key{Time: math.MinInt64}, order.Key{Offset: 1}, order.Key{Offset: 2}
	keys := []order.Key{
		order.MinKey, readFirst, first, child(first, 1), child(first, 1, 256), child(first, 1, 256, 1, 9),
		child(first, 256), child(first, 1<<20), child(first, 1<<20, 1), next, order.MaxKey,
	}
	for i := range keys[1:] {
		if !keys[i].Before(&keys[i+1]) || keys[i+1].Before(&keys[i]) {
			t.Errorf("%+v is not before %+v", keys[i], keys[i+1])
		}
	}
}

func TestAPathTellsResultsApartOverManySteps(t *testing.T) {
	deep := slices.Repeat([]int{1}, 15)
	inOrder := [][]int{
		{},
		{1},
		{1, 1},
		append(slices.Clone(deep), 1),
		append(slices.Clone(deep), 7),
		append(slices.Clone(deep), 1000),
		{1, 1000, 1000},
		{1, 1000, 1001},
		{1, -1},
		{2},
		{7, -7},
		{8},
		{8, 1},
		{63, 7},
		{64},
		{64, 1},
		{511, 7},
		{512},
		{512, 1},
		{1_000_000, 7},
		{1_000_001},
		{-1},
		{-1, 7},
		{-2},
		{-1_000_000},
	}
	for i, numbers := range inOrder[1:] {
		if a, b := child(order.Key{}, inOrder[i]...), child(order.Key{}, numbers...); !a.Before(&b) {
			t.Errorf("result %v has the path %x, and %v has %x", inOrder[i], a.Path, numbers, b.Path)
		}
	}
	if full := child(order.Key{}, append(deep, 1000)...); child(full, 1) != full {
		t.Errorf("the full path %x has a result with another", full.Path)
	}
}

func FuzzUnstamp(f *testing.F) {
	f.Add((&order.Stamp{Writer: 3, Key: aKey}).Append(nil, 1000), int64(1000))
	f.Add((&order.Stamp{Key: order.Key{Time: math.MinInt64}}).Append(nil, 7), int64(7))
	f.Fuzz(func(t *testing.T, value []byte, timestamp int64) {
		r := plan.Raw{Timestamp: timestamp, Headers: []plan.Header{{Key: order.Header, Value: value}}}
		stamp := order.Unstamp(&r)
		if len(r.Headers) > 0 && stamp != (order.Stamp{Writer: order.NoWriter, Key: order.MinKey}) {
			t.Errorf("a header that stays gives %+v", stamp)
		}
		if again := order.Unstamp(new(stamped(r, stamp))); again != stamp {
			t.Errorf("%+v comes back as %+v", stamp, again)
		}
	})
}

func FuzzReadCursor(f *testing.F) {
	f.Add((&order.Cursor{Last: aKey, Count: 9, Next: []int64{0, 12}}).Append(nil, 10))
	f.Fuzz(func(t *testing.T, b []byte) {
		c := order.ReadCursor(b, 0)
		written := c.Append(nil, 0)
		if again := order.ReadCursor(written, 0); !slices.Equal(again.Append(nil, 0), written) {
			t.Errorf("%+v comes back as %+v", c, again)
		}
	})
}
