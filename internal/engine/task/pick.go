// SPDX-License-Identifier: Apache-2.0

package task

import (
	"math"

	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/engine/order"
)

// A picker chooses the input whose records the task processes next. It takes the oldest record of all inputs, so that
// operators such as joins see their inputs in time order.
type picker struct {
	heads heads // heap over the live inputs, valid during one call of [Task.Run]

	inputs *Inputs
	merge  *merge
	timers *timerSet
	path   *recordPath // finds the time of an input's next record
}

// pick chooses the next input and the most records to take from it. It returns nil if there are no records, or if the
// task must wait for an input.
//
// A task may read hundreds of topics, so their heads are kept in a heap. Within one call of Run, only the head of the
// input that was picked last can have changed.
func (pk *picker) pick(now int64, limit int) (*input, int, error) {
	if len(pk.merge.ordered) > 0 || len(pk.timers.all) > 0 {
		return pk.pickByKey(now, limit)
	}
	if len(pk.inputs.live) == 1 {
		in := pk.inputs.live[0]
		if in.done == len(in.buf)-1 && in.checksOutliers || in.mayEnd() {
			if _, _, err := pk.path.peek(in); err != nil {
				return nil, 0, err
			}
		}
		if len(in.buf) == 0 {
			return nil, 0, nil
		}
		return in, min(limit, len(in.buf)-in.done), nil
	}
	ok := false
	if len(pk.heads) > 0 {
		var err error
		if pk.heads[0].at, ok, err = pk.path.peek(pk.inputs.live[pk.heads[0].input]); err != nil {
			return nil, 0, err
		}
	}
	if ok {
		pk.heads.sink(0)
	} else if err := pk.peekAll(); err != nil || len(pk.heads) == 0 || pk.inputs.waits(now) {
		return nil, 0, err
	}
	in := pk.inputs.live[pk.heads[0].input]
	return in, in.until(pk.heads[0].input, pk.heads.second(), limit), nil
}

// peekAll rebuilds the heap of heads.
func (pk *picker) peekAll() error {
	pk.heads = pk.heads[:0]
	for i, in := range pk.inputs.live {
		at, ok, err := pk.path.peek(in)
		if err != nil {
			return err
		}
		if ok {
			pk.heads = append(pk.heads, head{at, i})
		}
	}
	for i := len(pk.heads)/2 - 1; i >= 0; i-- {
		pk.heads.sink(i)
	}
	return nil
}

// until returns how many records of an input come before the next record of another input, and at least one. index is
// the position of the first input in Inputs.live.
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
	input int // index in Inputs.live, which breaks ties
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

// pickByKey replaces pick in a task that restores event-time order or has timers: see [merge] and [timerSet]. If it
// runs a timer instead of picking, it returns a nil input and 1.
func (pk *picker) pickByKey(now int64, most int) (*input, int, error) {
	m := pk.merge
	m.blocked = false
	for _, in := range pk.inputs.live {
		if in.ordered == nil {
			if _, _, err := pk.path.peek(in); err != nil {
				return nil, 0, err
			}
		}
		m.blocked = m.blocked || in.oldest() != order.Always
	}
	lacksRecords := pk.inputs.waits(now)
	for _, s := range m.stages {
		in, n := pk.merge.interrupted(s, most)
		if in == nil && lacksRecords {
			pk.merge.requestMore(s)
			continue
		}
		var err error
		if in == nil {
			if in, n, err = pk.merge.pickInStage(s, most); err != nil {
				return nil, 0, err
			}
		}
		switch x, held := pk.timers.next(s, in); {
		case x != nil:
			return nil, 1, pk.timers.run(x)
		case held:
			pk.merge.announceHeads(s)
		case in != nil:
			return in, n, nil
		}
		pk.merge.requestMore(s)
	}
	return nil, 0, nil
}
