// SPDX-License-Identifier: Apache-2.0

package isr_test

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/broker/internal/meta"
)

const maxLag = 10 * time.Second

// A scene has broker 1 as the leader of the replicas 1 to 3. All have the broker epoch 100.
type scene struct {
	*isr.Leader
	t       *testing.T
	now     time.Time
	state   meta.Partition
	brokers map[int32]meta.Broker
	end     int64 // of the leader's log
}

func newScene(t *testing.T, end, hw int64, minISR int32, inSync ...int32) *scene {
	s := &scene{t: t, now: time.Unix(1000, 0), end: end, brokers: map[int32]meta.Broker{2: {ID: 2, Epoch: 100}, 3: {ID: 3, Epoch: 100}}}
	s.state = meta.Partition{Leader: 1, Replicas: []int32{1, 2, 3}, ISR: inSync, MinISR: minISR}
	s.Leader = isr.NewLeader(isr.Config{MaxLag: maxLag, Broker: func(id int32) (meta.Broker, bool) {
		b, ok := s.brokers[id]
		return b, ok
	}}, s.now, s.state, end, hw)
	return s
}

func (s *scene) fetch(id int32, offset int64) {
	s.Fetched(s.now, isr.Member{ID: id, Epoch: 100}, 0, offset, s.end)
}

func (s *scene) pass(d time.Duration) {
	s.now = s.now.Add(d)
	s.Tick(s.now, s.end)
}

// answer has the controller set the ISR.
func (s *scene) answer(inSync ...int32) {
	s.state.Epoch, s.state.ISR = s.state.Epoch+1, inSync
	s.SetState(s.now, s.state)
}

func (s *scene) want(when string, hw int64, proposed ...int32) {
	s.t.Helper()
	var ids []int32
	if p := s.Proposal(); p != nil {
		for _, m := range p.ISR {
			ids = append(ids, m.ID)
		}
		if p.Epoch != s.state.Epoch { // KAFKA-12367
			s.t.Errorf("%s: the proposal has partition epoch %d, want %d", when, p.Epoch, s.state.Epoch)
		}
	}
	if got := s.Advance(s.end); got != hw || !slices.Equal(ids, proposed) {
		s.t.Errorf("%s: high watermark %d, proposed %v; want %d, %v", when, got, ids, hw, proposed)
	}
}

func TestTheHighWatermarkWaitsForALaggingFollowerUntilTheControllerHasRemovedIt(t *testing.T) {
	s := newScene(t, 0, 0, 2, 1, 2, 3)
	s.fetch(3, 0)
	s.end = 5
	s.fetch(2, 5)
	s.pass(maxLag)
	s.want("within the lag", 0)
	s.pass(time.Millisecond)
	s.want("proposed", 0, 1, 2)
	s.answer(1, 2)
	s.want("removed", 5)
}

func TestAFollowerThatHasAllOrKeepsPaceDoesNotLag(t *testing.T) {
	s := newScene(t, 5, 5, 2, 1, 2, 3)
	s.fetch(2, 5)
	s.fetch(3, 5)
	s.pass(time.Hour)
	s.want("idle", 5)
	s.fetch(2, 5)
	s.fetch(3, 5)
	for range 30 { // it is never at the end, but always where that was at its last fetch
		s.end++
		s.fetch(2, s.end-1)
		s.fetch(3, s.end-1)
		s.pass(time.Second)
	}
	s.want("under load", s.end-1)
}

func TestTheHighWatermarkWaitsForAProposedFollowerUntilTheAnswer(t *testing.T) {
	s := newScene(t, 5, 5, 2, 1, 2)
	s.fetch(3, 5)
	s.end = 8
	s.fetch(2, 8)
	s.pass(2 * time.Second)
	s.want("proposed", 5, 1, 2, 3)
	s.answer(1, 2)
	s.want("refused", 8)
}

func TestTheHighWatermarkStandsStillBelowMinISR(t *testing.T) {
	s := newScene(t, 5, 3, 2, 1)
	s.want("alone", 3)
	s.fetch(2, 5)
	s.want("proposed", 3, 1, 2)
	s.answer(1, 2)
	s.want("two", 5)
}

func TestWhoMayJoinTheISR(t *testing.T) {
	for name, c := range map[string]struct {
		offset int64
		broker meta.Broker
		joins  bool
	}{
		"at the end":                         {10, meta.Broker{ID: 3, Epoch: 100}, true},
		"at the watermark, before the epoch": {4, meta.Broker{ID: 3, Epoch: 100}, false},
		"KAFKA-14139: of an earlier start":   {10, meta.Broker{ID: 3, Epoch: 101}, false},
		"fenced":                             {10, meta.Broker{ID: 3, Epoch: 100, Fenced: true}, false},
		"KAFKA-15021: it is about to stop":   {10, meta.Broker{ID: 3, Epoch: 100, Draining: true}, false},
	} {
		s := newScene(t, 10, 4, 2, 1, 2)
		s.brokers[3] = c.broker
		s.fetch(3, c.offset)
		if joins := s.Proposal() != nil; joins != c.joins || s.Awaits(3) != c.joins {
			t.Errorf("%s: proposed %t, awaited %t", name, joins, s.Awaits(3))
		}
	}
}

func TestAFollowerJoinsUnderSteadyLoad(t *testing.T) {
	s := newScene(t, 0, 0, 1, 1)
	for i := 0; i < 4 && s.Proposal() == nil; i++ {
		had := s.end
		s.end += 10
		s.Advance(s.end)
		s.fetch(2, had)
	}
	if s.Proposal() == nil {
		t.Error("it never reaches the high watermark")
	}
}

func TestANewLeaderKnowsTheHighWatermarkOnceItIsAtTheStartOfItsEpoch(t *testing.T) {
	s := newScene(t, 10, 4, 2, 1, 2)
	for _, offset := range []int64{9, 10} {
		s.fetch(2, offset)
		if s.Advance(s.end); s.KnowsHighWatermark() != (offset == 10) {
			t.Errorf("with the follower at %d: %t", offset, s.KnowsHighWatermark())
		}
	}
}
