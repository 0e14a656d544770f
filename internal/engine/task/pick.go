// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"

	"github.com/millrace/millrace/internal/debug/mutant"
)

// pick chooses the next input and the most records to take from it. It returns nil if there are no records, or if the
// task must wait for an input.
//
// A task may read hundreds of topics, so their heads are kept in a heap. Within one call of Run, only the head of the
// input that was picked last can have changed.
func (t *Task) pick(now int64, limit int) (*input, int, error) {
	if len(t.merge.ordered) > 0 || len(t.merge.timers) > 0 {
		return t.pickByKey(now, limit)
	}
	if len(t.live) == 1 {
		in := t.live[0]
		if in.done == len(in.buf)-1 && in.checksOutliers {
			if _, _, err := t.peek(in); err != nil {
				return nil, 0, err
			}
		}
		if len(in.buf) == 0 {
			return nil, 0, nil
		}
		return in, min(limit, len(in.buf)-in.done), nil
	}
	ok := false
	if len(t.heads) > 0 {
		var err error
		if t.heads[0].at, ok, err = t.peek(t.live[t.heads[0].input]); err != nil {
			return nil, 0, err
		}
	}
	if ok {
		t.heads.sink(0)
	} else if err := t.peekAll(); err != nil || len(t.heads) == 0 || t.waits(now) {
		return nil, 0, err
	}
	in := t.live[t.heads[0].input]
	return in, in.until(t.heads[0].input, t.heads.second(), limit), nil
}

// peekAll rebuilds the heap of heads.
func (t *Task) peekAll() error {
	t.heads = t.heads[:0]
	for i, in := range t.live {
		at, ok, err := t.peek(in)
		if err != nil {
			return err
		}
		if ok {
			t.heads = append(t.heads, head{at, i})
		}
	}
	for i := len(t.heads)/2 - 1; i >= 0; i-- {
		t.heads.sink(i)
	}
	return nil
}

// until returns how many records of in come before the head of another input: at least one. index is the position of in
// in Task.live.
func (in *input) until(index int, other head, limit int) int {
	if in.extracts {
		return 1
	}
	rest := in.buf[in.done:min(len(in.buf), in.done+limit)]
	for i := 1; i < len(rest) && !in.order.First; i++ {
		if other.before(head{rest[i].Timestamp, index}) {
			return i
		}
	}
	return len(rest)
}

// A head is the time of an input's next record.
type head struct {
	at    int64
	input int // index in Task.live, which breaks ties
}

func (h head) before(other head) bool {
	return h.at < other.at || h.at == other.at && (h.input < other.input) != mutant.On(mutant.TieToTheStream)
}

// heads are a heap with the earliest first. container/heap would make several calls for each record.
type heads []head

// sink moves a head down to its place.
func (hs heads) sink(i int) {
	h := hs[i]
	for child := 2*i + 1; child < len(hs); i, child = child, 2*child+1 {
		if child+1 < len(hs) && hs[child+1].before(hs[child]) {
			child++
		}
		if !hs[child].before(h) {
			break
		}
		hs[i] = hs[child]
	}
	hs[i] = h
}

// second returns the second earliest head.
func (hs heads) second() head {
	second := head{math.MaxInt64, math.MaxInt}
	for _, h := range hs[1:min(len(hs), 3)] {
		if h.before(second) {
			second = h
		}
	}
	return second
}
