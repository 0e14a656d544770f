// SPDX-License-Identifier: Apache-2.0

package fetchpacing

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
)

const (
	step   = 50 * time.Microsecond // of the simulation
	linger = 5 * time.Millisecond
	second = int(time.Second / step)
)

// A broker is one with the connection to it.
type broker struct {
	every time.Duration // between records; 0: none come by themselves
	trip  time.Duration // of a request
	most  int           // records in an answer; 0: all

	line     *Conn
	log      []time.Time // when each record came that is not fetched yet
	asked    time.Time   // zero: no fetch is under way
	answer   []time.Time // not polled yet
	fetches  int
	longest  time.Duration // from the coming of a record to its poll
	overtook time.Duration // by how much a polled record was younger than one that waited here
}

// A flow is a member that polls as soon as it may.
type flow struct {
	*Pacer
	now     time.Time
	brokers []*broker
	late    func() time.Duration // of a timer
	polls   int
	rests   int
	polled  func(*broker)
}

func newFlow(linger time.Duration, brokers ...*broker) *flow {
	f := &flow{Pacer: New(linger), now: time.Unix(1000, 0), brokers: brokers}
	for _, b := range brokers {
		b.line = f.AddConn()
	}
	return f
}

// settled runs for a second, and counts in another one.
func (f *flow) settled() *flow {
	f.run(second)
	f.polls, f.rests = 0, 0
	for _, b := range f.brokers {
		b.fetches, b.longest, b.overtook = 0, 0, 0
	}
	f.run(second)
	return f
}

func (f *flow) run(steps int) {
	for range steps {
		f.now = f.now.Add(step)
		some := false
		for _, b := range f.brokers {
			f.serve(b)
			some = some || b.answer != nil
		}
		if some && f.Hold(f.now) == 0 {
			f.poll()
		}
	}
}

func (f *flow) serve(b *broker) {
	if b.every > 0 && f.now.UnixNano()%int64(b.every) == 0 {
		b.log = append(b.log, f.now)
	}
	var late time.Duration
	if f.late != nil {
		late = f.late()
	}
	switch took := f.now.Sub(b.asked); {
	case b.answer != nil:
	case b.asked.IsZero():
		if f.Rest(b.line, f.now.Add(-late)) == 0 {
			b.asked = f.now
			b.fetches++
		}
	case took >= b.trip && len(b.log) > 0:
		n := len(b.log)
		if b.most > 0 {
			n = min(n, b.most)
		}
		b.answer, b.log, b.asked = b.log[:n], b.log[n:], time.Time{}
		f.Responded(b.line, Response{Took: took, Records: n, Behind: len(b.log) > 0}, f.now)
	}
}

func (f *flow) poll() {
	f.polls++
	var youngest time.Time
	for _, b := range f.brokers {
		if b.answer == nil {
			continue
		}
		b.longest = max(b.longest, f.now.Sub(b.answer[0]))
		if last := b.answer[len(b.answer)-1]; last.After(youngest) {
			youngest = last
		}
		if b.answer = nil; f.polled != nil {
			f.polled(b)
		}
	}
	for _, b := range f.brokers {
		if len(b.log) > 0 {
			b.overtook = max(b.overtook, youngest.Sub(b.log[0]))
		}
	}
	if f.Polled(f.now) {
		f.rests++
	}
}

func dense(trip time.Duration) *broker { return &broker{every: 2 * step, trip: trip} }

func TestASteadyFlowTakesOneFetchPerPeriod(t *testing.T) {
	for linger, want := range map[time.Duration]int{2 * time.Millisecond: 500, linger: 200, 10 * time.Millisecond: 100} {
		b := dense(4 * step)
		f := newFlow(linger, b).settled()
		if b.fetches != want || f.rests != want || b.longest > time.Second/time.Duration(want) {
			t.Errorf("linger %v: %d fetches and %d rests, want %d; a record waits %v", linger, b.fetches, f.rests, want, b.longest)
		}
	}
}

func TestLateTimersDoNotStretchThePeriod(t *testing.T) {
	b := dense(4 * step)
	f := newFlow(linger, b)
	f.late = func() time.Duration { return time.Millisecond }
	if f.settled(); b.fetches != 200 {
		t.Errorf("%d fetches, want 200", b.fetches)
	}
}

func TestNothingRestsWhereNothingIsGained(t *testing.T) {
	backlog := func() *broker { return &broker{trip: 4 * step, most: 1, log: make([]time.Time, second)} }
	for name, f := range map[string]*flow{
		"no linger":            newFlow(0, dense(4*step)),
		"a linger of 1 ms":     newFlow(time.Millisecond, dense(4*step)),
		"a thin flow":          newFlow(linger, &broker{every: 4 * time.Millisecond, trip: step}),
		"a distant broker":     newFlow(linger, dense(3*time.Millisecond)),
		"a backlog":            newFlow(linger, backlog()),
		"a backlog at another": newFlow(linger, dense(4*step), backlog()),
	} {
		if f.settled(); f.rests > 0 || f.polls < 200 {
			t.Errorf("%s: %d rests in %d polls", name, f.rests, f.polls)
		}
	}
}

func TestEmptyAnswersEarnNoRest(t *testing.T) {
	r, now := New(linger), time.Unix(1000, 0)
	l := r.AddConn()
	for range maxPoints {
		r.Responded(l, Response{}, now)
	}
	if r.Responded(l, Response{Records: 5}, now); r.Polled(now) {
		t.Error("a rest after the first records")
	}
}

func TestAWriterThatWaitsForEachRecordSeldomMeetsARest(t *testing.T) {
	b := &broker{trip: 4 * step}
	f := newFlow(linger, b)
	f.polled = func(b *broker) { b.log = append(b.log, f.now) }
	f.polled(b)
	if f.settled(); 50*f.rests > f.polls {
		t.Errorf("%d rests for %d records", f.rests, f.polls)
	}
}

func TestOneStallDoesNotEndTheRests(t *testing.T) {
	b := dense(4 * step)
	f := newFlow(linger, b).settled()
	b.trip = 20 * time.Millisecond
	f.run(int(b.trip / step))
	b.trip, b.fetches = 4*step, 0
	if f.run(second); b.fetches > 202 {
		t.Errorf("%d fetches in the next second", b.fetches)
	}
}

func TestOneThinPeriodDoesNotEndTheRests(t *testing.T) {
	b := dense(4 * step)
	f := newFlow(linger, b).settled()
	b.every, b.fetches = linger, 0
	f.run(int(2 * linger / step))
	b.every = 2 * step
	if f.run(second); b.fetches > 202 {
		t.Errorf("%d fetches in the next second", b.fetches)
	}
}

func TestBrokersAtDifferentDistancesArePolledTogether(t *testing.T) {
	f := newFlow(linger, dense(2*step), dense(time.Millisecond), dense(2*time.Millisecond)).settled()
	for i, b := range f.brokers {
		if b.fetches != 200 || f.polls != 200 {
			t.Errorf("broker %d: %d fetches, and %d polls; want 200", i, b.fetches, f.polls)
		}
	}
}

func TestARareRecordNeitherWaitsForARestNorOvertakesThoseThatDo(t *testing.T) {
	busy, rare := dense(4*step), &broker{every: 421 * step, trip: 4 * step}
	newFlow(linger, busy, rare).settled()
	if busy.fetches > 250 || busy.overtook > 0 || rare.longest > 2*busy.trip {
		t.Errorf("%d fetches; overtaken by %v; the rare record waits %v", busy.fetches, busy.overtook, rare.longest)
	}
}

func TestRestsThatEndEarlyDoNotCountAsVain(t *testing.T) {
	busy := &broker{every: 29 * step, trip: 2 * step}
	newFlow(linger, busy, &broker{every: 123 * step, trip: 2 * step}).settled()
	if busy.fetches > 400 {
		t.Errorf("%d fetches", busy.fetches)
	}
}

func TestAnIdleConnectionNeitherRestsNorEndsARest(t *testing.T) {
	busy := dense(4 * step)
	f := newFlow(linger, busy).settled()
	for f.Rest(busy.line, f.now) == 0 {
		f.run(1)
	}
	idle := f.AddConn()
	if f.Responded(idle, Response{Took: time.Second}, f.now) || f.Rest(busy.line, f.now) == 0 {
		t.Error("its empty answer ends the rest")
	}
	if rest := f.Rest(idle, f.now); rest > 0 {
		t.Errorf("it rests for %v", rest)
	}
}

func TestABrokerThatFallsSilentIsWaitedForOnce(t *testing.T) {
	a, b := dense(4*step), dense(4*step)
	f := newFlow(linger, a, b).settled()
	b.every = 0
	if f.run(second / 10); a.longest > linger+linger/2 {
		t.Errorf("a record has waited %v", a.longest)
	}
	a.longest = 0
	held := 0
	for range second {
		if f.run(1); a.answer != nil {
			held++
		}
	}
	if held > 0 {
		t.Errorf("answers are held for %d steps", held)
	}
}

func TestNoRecordWaitsMuchLongerThanThePeriod(t *testing.T) {
	testkit.Sequential(t)
	for _, seed := range testkit.Seeds(t, 100) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		brokers := make([]*broker, 1+rnd.IntN(5))
		for i := range brokers {
			brokers[i] = new(broker)
		}
		f := newFlow(linger, brokers...)
		for range 10 {
			for _, b := range brokers {
				b.every, b.trip = step<<rnd.IntN(10)*time.Duration(rnd.IntN(4)), step<<rnd.IntN(7)
			}
			f.run(second / 10)
		}
		for i, b := range brokers {
			if most := linger + linger/2 + step<<6 + 2*step; b.longest > most {
				t.Fatalf("seed %d: a record of broker %d waits %v, more than %v", seed, i, b.longest, most)
			}
		}
	}
}
