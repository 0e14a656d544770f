// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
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
	values  *serde.Untyped // of the table's value type
	retain  time.Duration
	store   string
	empty   *emptiness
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
	return UntypedValues(serde.Erase(s))
}

// UntypedValues is [Values] without a type parameter. It is for the packages of this module.
func UntypedValues(s serde.Untyped) Option {
	return optionFunc(func(o *tableOptions) { o.values = &s })
}

// DeleteIf deletes a row of an aggregation when its result is empty, as the function tells; the next value starts
// from the beginning. A must be the type of the values.
//
//	orders.GroupBy("by-region", region).Count("orders", ktable.DeleteIf(func(n int64) bool { return n == 0 }))
func DeleteIf[A any](empty func(A) bool) Option {
	e := &emptiness{serde.TypeOf[A](), func(p any) bool { return empty(*p.(*A)) }}
	return optionFunc(func(o *tableOptions) { o.empty = e })
}

// An emptiness is the function of DeleteIf.
type emptiness struct {
	of serde.Type
	is func(p any) bool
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
func valuesOf(t *processor.Topology, o tableOptions, of *state.Type, what string) serde.Untyped {
	var given serde.Untyped
	switch {
	case o.values == nil:
	case o.values.Type == nil || o.values.Type == of.Type:
		given = *o.values
	default:
		plan.GraphOf(t).Fail(plan.Site(), "%s: Values was given serde.Serde[%v], the table's values are of another type", what, o.values.Type.Reflect())
	}
	return flow.Values(t, given, of, what)
}

// retention is how long rows are kept, in ms, of windows that are done with after least.
func retention(t *processor.Topology, o tableOptions, least int64, what string) int64 {
	o.refuse(t, "windows, whose rows go by ktable.Retention", "Versioned", "Expire")
	if o.retain == 0 {
		return max(least, 1) // 0 would be for ever
	}
	if o.retain.Milliseconds() < least {
		plan.GraphOf(t).Fail(plan.Site(), "%s: a retention of %s is shorter than the %d ms in which its windows change", what, o.retain, least)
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
			plan.GraphOf(t).Fail(plan.Site(), "the option ktable.%s is not for %s", name, where)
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
