// SPDX-License-Identifier: Apache-2.0

package timers

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type (
	record  = processor.Record[string, string]
	context = processor.Context[string, string]
	timer   = processor.Timer[string]
	stream  = kstream.KStream[string, string]
)

var in, out = topic.Of[string, string]("in"), topic.Of[string, string]("out")

func rec(key string, at int64, value string) record {
	return record{Key: key, Value: value, Timestamp: at}
}

func expect(t *testing.T, records []record, want ...string) {
	t.Helper()
	var got []string
	for _, r := range records {
		got = append(got, fmt.Sprint(r.Key, " ", r.Value, " @", r.Timestamp))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("results (-want +got):\n%s", diff)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("error = %v, want one with %q", err, text)
	}
}

// A clock is the two calls that belong to one kind of timer.
type clock struct {
	timers func(*context) processor.Timers
	on     func(func(*context, timer) error) processor.StoreRef
}

var (
	eventTime = clock{(*context).Timers, kstream.OnTimer[string, string, string]}
	wallClock = clock{(*context).WallTimers, kstream.OnWallTimer[string, string, string]}
)

func parse(command string) (verb, name string, at int64) {
	_, _ = fmt.Sscan(command, &verb, &name, &at) // a command may be shorter
	return verb, name, at
}

// follower returns the timer that a timer's function sets, and how much later.
func follower(name string) (next string, by int64, ok bool) {
	switch name {
	case "twice":
		return "a", 7, true
	case "back":
		return "ab", -3, true
	case "repeat":
		return name, 10, true
	}
	return "", 0, false
}

// obey runs a record's value as a command: "set NAME TIME", "cancel NAME" or "get NAME".
func (c clock) obey(pc *context, r record) error {
	switch verb, name, at := parse(r.Value); verb {
	case "set":
		return c.timers(pc).Set(name, at)
	case "cancel":
		return c.timers(pc).Cancel(name)
	case "get":
		at, ok, err := c.timers(pc).Get(name)
		return errors.Join(err, pc.Forward(rec(r.Key, r.Timestamp, fmt.Sprint("has ", at, ok))))
	}
	return nil
}

// report forwards a timer without its key, which ProcessValues supplies.
func (c clock) report(pc *context, t timer) error {
	if _, ok := pc.Origin(); ok {
		return errors.New("a timer has an origin")
	}
	if next, by, ok := follower(t.Name); ok {
		if err := c.timers(pc).Set(next, t.At+by); err != nil {
			return err
		}
	}
	return pc.Forward(rec("", t.Timestamp, "fired "+t.Name))
}

func (c clock) after(s *stream) *stream { return s.ProcessValues("p", c.obey, c.on(c.report)) }

func topologyOf(define func(*stream) *stream) *processor.Topology {
	t := processor.NewTopology("app")
	define(kstream.From(t, in)).To(out)
	return t
}

func obeying(c clock) *processor.Topology { return topologyOf(c.after) }

func TestATimerFiresBeforeTheRecordOfItsTimeEvenIfThatIsFilteredOut(t *testing.T) {
	d := testdriver.New(t, topologyOf(func(s *stream) *stream {
		return eventTime.after(s.Filter(func(_, v string) bool { return v != "tick" }))
	}))
	d.Pipe(in, rec("k", 1, "set a 10"))
	d.Pipe(in, rec("k", 9, "set b 20"))
	d.Pipe(in, rec("k", 9, "set c 30"))
	expect(t, d.ReadAll(out))
	d.Pipe(in, rec("k", 10, "get a"))
	d.Pipe(in, rec("k", 25, "tick"))
	expect(t, d.ReadAll(out), "k fired a @10", "k has 0 false @10", "k fired b @20")
	d.AdvanceStreamTime(30)
	expect(t, d.ReadAll(out), "k fired c @30")
}

func TestWallTimersSurviveARestartAndLeaveEventTimeAlone(t *testing.T) {
	run := crashsim.New(t, testkit.Rand(t), obeying(wallClock), crashsim.Config{})
	for _, command := range []string{"set a 9000", "set b 2000", "set c 1000", "set c 3000", "set d 1000", "cancel d"} {
		run.Send(in, rec("k", 5, command))
	}
	run.Pass(1999 * time.Millisecond)
	expect(t, run.Read(out))
	run.Crash()
	run.Pass(2 * time.Second)
	run.Send(in, rec("k", 6, "set a 4000"))
	run.Pass(time.Millisecond)
	run.Crash()
	run.Pass(time.Hour)
	expect(t, run.Read(out), "k fired b @5", "k fired c @5", "k fired a @6")
}

func TestFinishingFiresAllTimersAndEndsOneThatRepeats(t *testing.T) {
	d := testdriver.New(t, obeying(eventTime))
	d.Pipe(in, rec("k", 1, "set repeat 10"))
	d.Pipe(in, rec("k", 25, "set a 1000"))
	d.Finish()
	expect(t, d.ReadAll(out), "k fired repeat @10", "k fired repeat @20", "k fired repeat @30", "k fired a @1000")
	if dropped := fmt.Sprint(d.Dropped()); !strings.Contains(dropped, "after the end of the input:1") {
		t.Errorf("Dropped() = %s, want the last timer", dropped)
	}

	d = testdriver.New(t, obeying(wallClock))
	d.Pipe(in, rec("k", 1, fmt.Sprint("set repeat ", int64(1)<<50)))
	d.Finish()
	expect(t, d.ReadAll(out), "k fired repeat @1")
}

func counted(s *stream) *stream {
	counts := s.GroupByKey().Windowed(window.Tumbling(10 * time.Millisecond).Grace(0)).Emit(window.OnClose).Count("counts")
	return kstream.FromTable(counts).Map(func(k window.Key[string], n opt.V[int64]) (string, string) { return k.Key, fmt.Sprint(n.Value) })
}

func TestResultsAreNotLateWhenIdlenessLeapsOverThem(t *testing.T) {
	run := crashsim.New(t, testkit.Rand(t), topologyOf(func(s *stream) *stream { return counted(eventTime.after(s)) }), crashsim.Config{})
	for _, command := range []string{"set a 11", "set b 19", "set c 35"} {
		run.Send(in, rec("k", 1, command))
	}
	run.Idle(time.Second)
	expect(t, run.Read(out), "k 2 @19", "k 1 @35")
}

func TestAfterARepartitionTimersFireInAPartitionWithoutRecords(t *testing.T) {
	d := testdriver.Partitioned(t, topologyOf(func(s *stream) *stream { return eventTime.after(s.Repartition("r")) }), 8)
	for _, key := range []string{"a", "b", "c", "d"} {
		d.Pipe(in, rec(key, 1, "set a 10"))
	}
	d.Pipe(in, rec("a", 10, "tick"))
	if got := d.ReadAll(out); len(got) != 4 {
		t.Errorf("fired: %v, want all 4 timers", got)
	}
}

func TestTheErrorPolicyAppliesToEachTimer(t *testing.T) {
	tries := 0
	failing := func(pc *context, t timer) error {
		switch t.Name {
		case "fails":
			tries++
			return errors.New("broken")
		case "panics":
			panic("broken")
		}
		return eventTime.report(pc, t)
	}
	start := func(policy processor.Policy) *testdriver.Driver {
		d := testdriver.New(t, topologyOf(func(s *stream) *stream {
			return s.ProcessValues("p", eventTime.obey, kstream.OnTimer(failing)).OnError(policy)
		}))
		for _, name := range []string{"fails", "panics", "works"} {
			d.Pipe(in, rec("k", 1, "set "+name+" 10"))
		}
		return d
	}
	letters := processor.DeadLetter("letters").Retry(2, 0)
	for _, policy := range []processor.Policy{letters, letters.RetryLater(time.Second)} {
		d := start(policy)
		tries = 0
		d.Pipe(in, rec("other", 20, "get a"))
		d.AdvanceWallClock(time.Minute)
		expect(t, d.ReadAll(out), "k fired works @10", "other has 0 false @20")
		expect(t, d.ReadAll(topic.Of[string, string]("letters")), "k fails @10", "k panics @10")
		if tries != 3 {
			t.Errorf("the function was called %d times, want 3", tries)
		}
	}
	wantError(t, start(processor.Policy{}).TryPipe(in, rec("other", 20, "tick")), `timer "fails": broken`)
}

func TestMistakesAreNamed(t *testing.T) {
	pipe := func(top *processor.Topology, command string) error {
		return testdriver.New(t, top).TryPipe(in, rec("k", 1, command))
	}
	wantError(t, pipe(obeying(eventTime), "set a -1"), `timer "a": timestamp -1 is negative`)
	wantError(t, pipe(obeying(eventTime), "set a\x00b 1"), "zero byte")
	wantError(t, pipe(obeying(clock{wallClock.timers, eventTime.on}), "set a 1"), "pass kstream.OnWallTimer(f)")
	wantError(t, pipe(topologyOf(func(s *stream) *stream {
		return s.ProcessWith("p", func(pc *context) (func(record) error, error) {
			pc.EveryStreamTime(time.Second, func(int64) error { return pc.Timers().Set("a", 1) })
			return pc.Forward, nil
		}, kstream.OnTimer(eventTime.report))
	}), "tick"), "no current key")
	wantError(t, topologyOf(func(s *stream) *stream {
		return s.Process("p", eventTime.obey, kstream.OnTimer(func(*context, processor.Timer[int64]) error { return nil }))
	}).Check(), "processor.Timer[int64]")
}

func TestAProcessorAndItsTimersReadGlobalTables(t *testing.T) {
	top, prices, names := processor.NewTopology("app"), topic.Of[string, int64]("prices"), topic.Of[string, string]("names")
	price, name := ktable.Global(top, "prices", prices), ktable.Global(top, "names", names)
	lookUp := func(pc *context, r record) error {
		v, ok, err := price.In(pc).Get(r.Value)
		return errors.Join(err, pc.Forward(rec(r.Key, r.Timestamp, fmt.Sprint(v, ok))), pc.Timers().Set("list", 10))
	}
	list := func(pc *context, t timer) error {
		text, all := "", name.In(pc).All()
		for k, v := range all.Seq() {
			text += k + "=" + v + ";"
		}
		return errors.Join(all.Err(), pc.Forward(rec(t.Key, t.Timestamp, text)))
	}
	kstream.From(top, in).Process("p", lookUp, price, name, kstream.OnTimer(list)).To(out)
	kstream.From(top, topic.Of[string, string]("other")).Process("without", lookUp)
	d := testdriver.Partitioned(t, top, 3)
	d.Pipe(in, rec("k", 1, "tea"))
	d.Pipe(prices, processor.Record[string, int64]{Key: "tea", Value: 3})
	d.Pipe(in, rec("k", 2, "tea"))
	d.Pipe(names, rec("b", 0, "Bob"))
	d.Pipe(names, rec("a", 0, "Ann"))
	d.AdvanceStreamTime(10)
	expect(t, d.ReadAll(out), "k 0 false @1", "k 3 true @2", "k a=Ann;b=Bob; @10")
	wantError(t, d.TryPipe(topic.Of[string, string]("other"), rec("k", 11, "tea")), `"prices" was not passed to the processor`)
}
