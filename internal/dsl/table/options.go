// SPDX-License-Identifier: Apache-2.0

package table

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A Target is the argument that an option of package ktable receives. That package defines its own unexported type as a
// Target, so that its API names no internal type.
type Target = struct{ options *Options }

// OptionsOf returns the settings that an option is applied to.
func OptionsOf(t Target) *Options { return t.options }

// Gather applies options of package ktable, and returns the resulting settings. All option types have the same
// underlying type, so a program compiles Gather only once.
func Gather[T ~Target, O ~func(T)](options []O) *Options { return GatherWith(window.OnUpdate, options) }

// GatherWith is Gather with another default emit mode.
func GatherWith[T ~Target, O ~func(T)](emit window.EmitMode, options []O) *Options {
	o := &Options{Emit: emit}
	for _, option := range options {
		option(T{o})
	}
	return o
}

// DefaultValues sets the serde of the table's values, unless an option has set one or values is not valid. It returns
// o.
func (o *Options) DefaultValues(values serdecore.Untyped) *Options {
	if o.Values == nil && values.Valid() {
		o.Values = &values
	}
	return o
}

// Options holds the settings that the options of package ktable give a table.
type Options struct {
	Emit      window.EmitMode
	Values    *serdecore.Untyped // of the table's value type
	Retention time.Duration
	Store     string
	DeleteIf  *EmptyTest
	History   opt.V[time.Duration] // set by ktable.Versioned
	Expire    opt.V[time.Duration] // the time to live
	NoExpiry  bool

	Partitioner    topic.Partitioner
	AllowRetention bool
}

// An EmptyTest is the function of ktable.DeleteIf, and the type of its argument.
type EmptyTest struct {
	Type    serdecore.Type
	IsEmpty func(p any) bool
}

// valuesOf returns the serde of a table's values: o.Values if it is set, and otherwise the default for the type.
func valuesOf(t *processor.Topology, o Options, of *statestore.Type, what string) serdecore.Untyped {
	var given serdecore.Untyped
	switch {
	case o.Values == nil:
	case o.Values.Type == nil || o.Values.Type == of.Type:
		given = *o.Values
	default:
		plan.GraphOf(t).Fail(plan.Site(), "%s: Values was given serde.Serde[%v], the table's values are of another type", what, o.Values.Type.Reflect())
	}
	return flow.Values(t, given, of, what)
}

// retention returns how long window rows are kept, in ms. The minimum, least, is how long a window can change.
func retention(t *processor.Topology, o Options, least int64, what string) int64 {
	o.reject(t, "windows, whose rows are deleted by ktable.Retention", "Versioned", "Expire")
	if o.Retention == 0 {
		return max(least, 1) // 0 would mean forever
	}
	if o.Retention.Milliseconds() < least {
		plan.GraphOf(t).Fail(plan.Site(), "%s: a retention of %s is shorter than the %d ms during which its windows accept records", what, o.Retention, least)
	}
	return o.Retention.Milliseconds()
}

// reject reports a topology error if one of the named options is set. The string where names the operation in that
// error.
func (o Options) reject(t *processor.Topology, where string, names ...string) {
	set := map[string]bool{
		"Versioned": o.History.OK, "Expire": o.Expire.OK, "DeleteIf": o.DeleteIf != nil, "Emit": o.Emit != window.OnUpdate, "Retention": o.Retention != 0,
		"PartitionedBy": o.Partitioner != "", "Values": o.Values != nil, "Store": o.Store != "",
	}
	for _, name := range names {
		if set[name] {
			plan.GraphOf(t).Fail(plan.Site(), "the option ktable.%s is not for %s", name, where)
		}
	}
}
