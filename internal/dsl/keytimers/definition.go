// SPDX-License-Identifier: Apache-2.0

// Package keytimers implements the timers by key of custom processors. A [Definition] adds their stores to a topology,
// and an [Operator] fires them in one task. The package has no type parameters: keys are pointers in an any, as in
// package flow.
package keytimers

import (
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A Clock is the kind of time that timers follow.
type Clock int

// The clocks.
const (
	EventTime Clock = iota
	WallClock
)

var storeSuffixes = [...]string{EventTime: "-timers", WallClock: "-wall-timers"}

// A Definition describes the timers of one processor. The zero value has none.
type Definition struct {
	keys   serdecore.Untyped
	stores [2]*plan.Store // by Clock; nil: the processor has no such timers
	funcs  [2]any         // by Clock; the program's functions
}

// Add adds the store for the timers of a clock to the processor with the given input and name. f is passed to the
// [Call] for each of these timers.
func (d *Definition) Add(in flow.Stream, processor string, clock Clock, f any, perPartition bool) {
	name := processor + storeSuffixes[clock]
	keys := in.KeySerde(fmt.Sprintf("store %q", name))
	d.keys, d.funcs[clock] = keys, f
	d.stores[clock] = plan.GraphOf(in.T).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), PerPartition: perPartition,
		Rows:        plan.Rows{Format: plan.TimerRows, Suffix: keys.Suffix, OwnKeys: perPartition},
		Prefetchers: plan.NoPrefetchers, Shown: shown(keys.Text()),
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.NewKeyValueCore(name, statestore.CodecOf(rowKeys(keys.Name)), statestore.CodecOf(rowValues), base, opt)
		},
	})
}

// With returns the processor's own stores, followed by those of its timers. If there are timers, it marks all of them
// as draining: a timer's function usually deletes the row that it emits, and no input record would emit it again.
func (d *Definition) With(own []*plan.Store) []*plan.Store {
	all := own
	for _, st := range d.stores {
		if st != nil {
			all = append(all, st)
		}
	}
	for _, st := range all {
		st.Drains = st.Drains || len(all) > len(own)
	}
	return all
}

// DelayMs returns the processor's [plan.Node.DelayMs]. A timer fires exactly at its time, so it has the lowest delay of
// an operator whose results wait for event time.
func (d *Definition) DelayMs() int64 {
	if d.stores[EventTime] == nil {
		return 0
	}
	return 1
}
