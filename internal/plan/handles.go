// SPDX-License-Identifier: Apache-2.0

package plan

import "github.com/millrace/millrace/internal/sys/opaque"

// GraphOf returns the graph of a *processor.Topology.
func GraphOf(topology opaque.Holder[*Graph]) *Graph { return *opaque.In(topology) }

// StoreOf returns the definition behind a processor.StoreRef.
func StoreOf(store opaque.Holder[*Store]) *Store { return *opaque.In(store) }

// PolicyOf returns the settings of a *processor.Policy.
func PolicyOf(policy opaque.Holder[Policy]) Policy { return *opaque.In(policy) }

// PoliciesOf returns the settings of the three policies of a processor.Config.
func PoliciesOf(decode, process, produce opaque.Holder[Policy]) Policies {
	return Policies{Decoding: PolicyOf(decode), Processing: PolicyOf(process), Producing: PolicyOf(produce)}
}

// A Scope is the state of a processor.Context: a custom operator in one task. R is the type of the records that the
// operator forwards.
type Scope[R any] struct {
	Env     Env
	Node    *Node
	Forward func(R) error
	// Timers and WallTimers are nil if the operator has no function for them.
	Timers, WallTimers Timers
	// Globals has an entry for each global table that the operator may read. Its value is the table's typed reader, or
	// nil before the first use.
	Globals map[*Store]any
}

// Timers implements processor.Timers.
type Timers interface {
	Set(name string, at int64) error
	Cancel(name string) error
	Get(name string) (at int64, ok bool, err error)
}
