// SPDX-License-Identifier: Apache-2.0

package accumulator

import (
	"testing"

	"github.com/millrace/millrace/internal/engine/assign"
)

// finish has the broker acknowledge requests.
func (l *lane) finish(requests []*Request) {
	for _, r := range requests {
		for _, b := range r.Batches {
			l.Remove(b)
		}
		l.Returned(r)
	}
}

func TestTheNextTransactionWaitsForTheOneBefore(t *testing.T) {
	l := newLane(0)
	l.append(0, "a", 1000)
	l.Cut()
	l.append(0, "b", 1000)
	l.append(2, "c", 1000)
	first := l.expect(t, "before the end", []string{"0@0", "a"})
	l.finish(first)
	l.expect(t, "while the first one ends")
	l.Release(false)
	l.finish(l.expect(t, "after that", []string{"2@0", "c"}, []string{"0@1", "b"}))
	l.Cut()
	l.Release(true)
	l.append(0, "d", 1000)
	l.expect(t, "with a new epoch", []string{"0@0", "d"})
}

func TestARecordIsAddedToTheTransactionThatEnds(t *testing.T) {
	l := newLane(0)
	l.append(0, "a", 1000)
	under := l.expect(t, "the first", []string{"0@0", "a"})
	l.append(0, "b", 1000)
	l.Cut()
	l.append(0, "c", 1000)
	q := l.Queue(assign.Partition{Topic: "t", Num: 0}, 1000)
	l.Amend(q, l.flight, l.dest, sizeOf("letter"), nil, []byte("letter"), 1, nil)
	l.finish(under)
	l.finish(l.expect(t, "what was appended before", []string{"0@1", "b"}))
	l.finish(l.expect(t, "and what is added", []string{"0@2", "letter"}))
	l.expect(t, "before the end")
	l.Release(false)
	l.expect(t, "the next transaction", []string{"0@3", "c"})
}
