// SPDX-License-Identifier: Apache-2.0

package accumulator

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine/assign"
)

func TestALentBatchIsSentOnceItIsReclaimed(t *testing.T) {
	l := newLane(0)
	l.append(0, "a", 1000)
	q := l.Queue(assign.Partition{Topic: "t"}, 1000)
	add := func(value string) bool {
		b := q.Lent(sizeOf(value))
		if b != nil {
			b.Builder().Add(nil, []byte(value), 1, nil)
		}
		return b != nil
	}
	l.Lend(q)
	if out, _ := l.take(); len(out) > 0 {
		t.Fatalf("%v is sent while it is lent", contents(t, out[0]))
	}
	if !add("b") || add(string(make([]byte, 900))) {
		t.Fatal("a lent batch must take a record that fits, and no other")
	}
	if overdue := l.Reclaim(); !overdue || add("c") {
		t.Fatalf("after its loan the batch is overdue: %v, or takes a record", overdue)
	}
	l.append(0, "d", 1000) // the next burst must not hold it back again
	l.Lend(q)
	if out, _ := l.take(); len(out) != 1 || !slices.Equal(contents(t, out[0]), []string{"0@0", "a", "b"}) {
		t.Fatalf("%d requests are sent, want one with a and b", len(out))
	}
}
