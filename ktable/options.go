// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"time"

	"github.com/millrace/millrace/internal/exact"
	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// An Option is an option of an operator that makes a table with a store.
type Option interface {
	GlobalOption
	applyTable(*tableOptions)
}

type tableOptions struct {
	emit    window.EmitMode
	values  any // a serde.Serde of the table's value type
	retain  time.Duration
	store   string
	empty   any                  // a func(A) bool of the table's value type
	history opt.V[time.Duration] // of Versioned
	life    opt.V[time.Duration] // of Expire
	forever bool                 // NoExpiry

	partitioner topic.Partitioner
}

type optionFunc func(*tableOptions)

func (f optionFunc) applyTable(o *tableOptions)   { f(o) }
func (f optionFunc) applyGlobal(o *globalOptions) { f(&o.tableOptions) }

// Emit says when the table sends its changes on. The default is OnUpdate.
func Emit(mode window.EmitMode) Option {
	return optionFunc(func(o *tableOptions) { o.emit = mode })
}

// Values says how the table's values are encoded in its store and changelog.
// Without it the encoding is found by type. A must be the type of the values.
func Values[A any](s serde.Serde[A]) Option {
	return optionFunc(func(o *tableOptions) { o.values = s })
}

// DeleteIf deletes a row of an aggregation when its result is empty, as the function tells; the next value starts
// from the beginning. A must be the type of the values.
//
//	orders.GroupBy("by-region", region).Count("orders", ktable.DeleteIf(func(n int64) bool { return n == 0 }))
func DeleteIf[A any](empty func(A) bool) Option {
	return optionFunc(func(o *tableOptions) { o.empty = empty })
}

// Store gives a table that needs none a store of that name, with a changelog: for
// queries, and for joins that look rows up. A table of windows also needs [Expire] or [NoExpiry].
func Store(name string) Option {
	return optionFunc(func(o *tableOptions) { o.store = name })
}

// Retention says how long a window's row is kept after the window's start, by
// stream time: at least the window's size and grace, which is the default. For
// sessions: after their end. With window.OnClose a row stays in any case until its
// result was sent on. It need not allow for the default grace period.
func Retention(d time.Duration) Option {
	return optionFunc(func(o *tableOptions) { o.retain = d })
}

// PartitionedBy declares how the producers of the topic of [FromWith] choose the partition of a key. The application checks
// that each record is in the partition of its key, and infers the partitioner if none is declared. A topic with a partitioner
// of your own needs [topic.Custom], which turns the check off.
func PartitionedBy(p topic.Partitioner) Option {
	return optionFunc(func(o *tableOptions) { o.partitioner = p })
}

// valuesOf is the encoding of a table's values: what Values was given, else that
// found by type.
func valuesOf[A any](t *processor.Topology, o tableOptions, what string) serde.Serde[A] {
	given, ok := o.values.(serde.Serde[A])
	if !ok && o.values != nil {
		t.Graph().Fail(plan.Site(), "%s: Values was given %T, the table's values are of another type", what, o.values)
	}
	return flow.Values(t, given, what)
}

// deleting returns the steps of an aggregation with what DeleteIf says.
func deleting[V, A any](t *processor.Topology, s Steps[V, A], o tableOptions, what string) Steps[V, A] {
	if o.empty == nil {
		return s
	}
	empty, ok := o.empty.(func(A) bool)
	if !ok {
		t.Graph().Fail(plan.Site(), "%s: DeleteIf was given %T, the table's values are of another type", what, o.empty)
		return s
	}
	unlessEmpty := func(now opt.V[A]) opt.V[A] {
		if now.OK && empty(now.Value) {
			return opt.None[A]()
		}
		return now
	}
	if step := s.Exact; step != nil {
		s.Exact = func(old opt.V[A], sum *exact.Sum, v V) opt.V[A] { return unlessEmpty(step(old, sum, v)) }
	}
	checked := func(step Step[V, A]) Step[V, A] {
		if step == nil {
			return nil
		}
		return func(old opt.V[A], v V) opt.V[A] { return unlessEmpty(step(old, v)) }
	}
	s.Next, s.Change = checked(s.Next), checked(s.Change)
	return s
}

// retention is how long rows are kept, in ms, of windows that are done with after least.
func retention(t *processor.Topology, o tableOptions, least int64, what string) int64 {
	o.refuse(t, "windows, whose rows go by ktable.Retention", "Versioned", "Expire")
	if o.retain == 0 {
		return max(least, 1) // 0 would be for ever
	}
	if o.retain.Milliseconds() < least {
		t.Graph().Fail(plan.Site(), "%s: a retention of %s is shorter than the %d ms in which its windows change", what, o.retain, least)
	}
	return o.retain.Milliseconds()
}

// refuse notes an error if one of the named options is set. where names the operation that can't take it.
func (o tableOptions) refuse(t *processor.Topology, where string, names ...string) {
	set := map[string]bool{
		"Versioned": o.history.OK, "Expire": o.life.OK, "DeleteIf": o.empty != nil, "Emit": o.emit != window.OnUpdate, "Retention": o.retain != 0,
		"PartitionedBy": o.partitioner != "", "Values": o.values != nil, "Store": o.store != "",
	}
	for _, name := range names {
		if set[name] {
			t.Graph().Fail(plan.Site(), "the option ktable.%s is not for %s", name, where)
		}
	}
}

func gather(options []Option) tableOptions {
	var o tableOptions
	for _, opt := range options {
		opt.applyTable(&o)
	}
	return o
}
