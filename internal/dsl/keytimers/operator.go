// SPDX-License-Identifier: Apache-2.0

package keytimers

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/plan"
)

// A Due is a timer that fires: see processor.Timer. Key is a pointer.
type Due struct {
	Key           any
	Name          string
	At, Timestamp int64
}

// A Call passes a timer to f, the program's function.
type Call func(f any, t Due) error

// An Operator fires the timers of one processor in one task. A nil Operator has no timers.
type Operator struct {
	def  *Definition
	env  plan.Env
	node *plan.Node
	here flow.Place
	call Call

	event, wall *handle     // nil: the processor has no such timers
	clock       *plan.Clock // nil without event
	alarm       int64       // when the wall-clock punctuation runs, or timers.Never
	stopAlarm   func()
	chunks      plan.Portions

	key     any     // of the current record or timer; nil: there is none
	firing  *handle // the clock of the current timer; nil: there is none
	due     Due     // the current timer
	encoded []byte  // its key
	letter  func() plan.Raw
}

// Open returns the timers of the processor n in one task.
func (d *Definition) Open(env plan.Env, n *plan.Node, call Call) *Operator {
	if d.stores == [2]*plan.Store{} {
		return nil
	}
	o := &Operator{def: d, env: env, node: n, here: flow.PlaceOf(env, n), call: call, alarm: timers.Never, stopAlarm: func() {}}
	o.due.Key, o.letter = d.keys.Type.New(), o.deadLetter
	// The wall clock needs no Rest, because its alarm rings again. With Crowded, a record never overtakes due timers.
	o.chunks = plan.Portions{Rest: func() error { return nil }, Crowded: func(int) int64 { return timers.Never }}
	if o.event = o.open(EventTime); o.event != nil {
		o.clock = env.Clock(n, func(now int64) error { return o.fireDue(o.event, now) })
		o.chunks = o.clock.Portions(o.event.queue.Crowded)
		o.wake(o.event)
	}
	if o.wall = o.open(WallClock); o.wall != nil {
		if n.Trial != nil {
			n.Trial.WallTimer(n)
		}
		o.wake(o.wall)
	}
	env.InPortions(n, &o.chunks)
	env.AtFinish(n, o.finish)
	return o
}

func (o *Operator) open(clock Clock) *handle {
	if o.def.stores[clock] == nil {
		return nil
	}
	return &handle{store: openStore(o.env, o.def.stores[clock].Name), op: o, clock: clock}
}

// Handles returns the timers of each clock, or nil for a clock that the processor does not use.
func (o *Operator) Handles() (event, wall plan.Timers) {
	if o != nil && o.event != nil {
		event = o.event
	}
	if o != nil && o.wall != nil {
		wall = o.wall
	}
	return event, wall
}

// Around wraps the processor's entry. Event-time timers that are due fire before a record, and so do not see it. Those
// that the record sets to a time that has already come fire after it.
func (o *Operator) Around(entry flow.Entry) flow.Entry {
	if o == nil {
		return entry
	}
	withKey := func(r flow.Record) error {
		o.key = r.Key
		defer func() { o.key = nil }()
		return entry(r)
	}
	if o.clock == nil {
		return withKey
	}
	return func(r flow.Record) error {
		if err := o.clock.Ring(r.Timestamp); err != nil {
			return err
		}
		if err := withKey(r); err != nil {
			return err
		}
		return o.clock.Ring(r.Timestamp)
	}
}

// wake makes the task call the operator when the earliest timer of a clock may be due.
func (o *Operator) wake(h *handle) {
	switch next := h.queue.Next(); {
	case h == o.event:
		o.clock.Due = next
	case next < o.alarm && o.node.Trial == nil:
		o.stopAlarm()
		o.alarm, o.stopAlarm = next, o.env.Schedule(o.node, plan.Schedule{Wall: true, Start: next, Every: 1}, o.onAlarm)
	}
}

func (o *Operator) onAlarm(int64) error {
	o.stopAlarm()
	o.alarm = timers.Never
	return o.fireDue(o.wall, o.env.WallTime())
}

// finish fires all timers that are left at the end of the input.
func (o *Operator) finish() error {
	if o.event != nil {
		if err := o.fireDue(o.event, plan.LastTime); err != nil || o.chunks.Stopped {
			return err
		}
	}
	if o.wall == nil || o.node.Trial != nil {
		return nil
	}
	return o.fireDue(o.wall, plan.LastTime)
}

// fireDue fires the timers of a clock that are due by now, or a chunk of them.
func (o *Operator) fireDue(h *handle, now int64) error {
	defer o.wake(h)
	for {
		o.here.Resume()
		next, ok, err := h.queue.Take(now)
		if err != nil || !ok {
			return err
		}
		fires, err := h.settle(next.Row, next.At)
		if fires {
			err = o.fire(h, next.Row, next.At)
		}
		if err != nil || o.chunks.EndsAfter(1) {
			return err
		}
	}
}

// fire calls the program's function for a timer. A failure is attributed to the timer, not to a record that has
// advanced the time.
func (o *Operator) fire(h *handle, id []byte, at int64) (err error) {
	if o.due.Name, o.encoded, err = splitID(id); err != nil {
		return err
	}
	if err := o.def.keys.Decode(o.due.Key, o.encoded); err != nil {
		return fmt.Errorf("decode the key of timer %q: %w", o.due.Name, err)
	}
	current, watermark := o.env.Current(), o.env.Watermark(o.node)
	record, instant := *current, watermark.At.Time
	*current = plan.Current{Topic: record.Topic, Partition: record.Partition, Waited: o.letter}
	o.key, o.firing, o.due.At, o.due.Timestamp = o.due.Key, h, at, at
	if h == o.wall {
		o.due.Timestamp = max(o.env.StreamTime(), 0)
	} else if record.Raw == nil { // idleness advances time in leaps, which must not close windows downstream before the results arrive
		watermark.At.Time = min(instant, at+watermark.LagMs)
	}
	defer func() {
		if v := recover(); v != nil {
			err = o.env.Panicked(v)
		}
		*current, watermark.At.Time, o.key, o.firing = record, instant, nil, nil
	}()
	return o.callWithRetries(o.def.funcs[h.clock])
}

// callWithRetries applies the processor's error policy, except for RetryLater, which can keep only records.
func (o *Operator) callWithRetries(f any) error {
	for try := 1; ; try++ {
		err := o.call(f, o.due)
		if err == nil {
			return nil
		}
		if p := o.node.Policy; p != nil && try > p.Retries {
			try = 0 // the last attempt
		}
		if again, err := o.env.Failed(o.node, plan.Processing, try, fmt.Errorf("timer %q: %w", o.due.Name, err)); !again {
			return err
		}
	}
}

// deadLetter returns the current timer as a record: its key, with its name as the value.
func (o *Operator) deadLetter() plan.Raw {
	return plan.Raw{Key: o.encoded, Value: []byte(o.due.Name), Timestamp: o.due.Timestamp, Offset: -1}
}
