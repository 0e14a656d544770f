// SPDX-License-Identifier: Apache-2.0

// Package aggtraits lets the operators read properties of an aggregator that package agg does not export.
package aggtraits

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/opt"
)

// Traits are the properties of an aggregator of values V into aggregates A.
type Traits[V, A any] struct {
	// InPlace is true if the aggregator's methods such as AddOwned may modify the aggregate that they are given.
	InPlace bool
	// Share returns a view of an aggregate that no later AddOwned modifies, so that others may hold it while the
	// aggregate grows. It is nil if only a copy is safe.
	Share func(A) A
	// IgnoresOrder is true if the result does not depend on the order of the values.
	IgnoresOrder bool
	// Narrow is true for a sum of integers with fewer than 64 bits. It overflows easily, and merging partial sums
	// would change which record fails.
	Narrow bool
	// Exact returns a with the value "out" removed and the value "in" added. sum holds a without rounding errors.
	// Exact is nil if the aggregator never rounds. An aggregation that removes values always uses it.
	Exact func(a A, sum *exactsum.Sum, out, in opt.V[V]) A
	// Drifts is true if rounding errors grow so fast that Exact is needed even where values are only added.
	Drifts bool
	// Err reports invalid arguments of the function that created the aggregator.
	Err error
	// JSONErr is the reason why the aggregates cannot be stored as JSON, or nil.
	JSONErr error
	// MergeErr and RemoveErr are the reasons why an aggregator of agg.Struct lacks an ability that its type has, or nil.
	MergeErr, RemoveErr error
}

// Check returns an error if the aggregator is invalid, or if the serde with that name cannot store its aggregates.
func (t *Traits[V, A]) Check(encoding string) error {
	if t.JSONErr != nil && strings.HasPrefix(encoding, "json(") {
		return errors.Join(t.Err, t.JSONErr)
	}
	return t.Err
}

// A Holder holds the Traits of the aggregator that embeds it. It exports nothing, so it adds nothing to that type's
// API.
type Holder[V, A any] struct{ held Traits[V, A] }

// sealed is unexported, so that other types cannot implement agg.Any. The compiler's error then shows this name.
func (h *Holder[V, A]) sealed() *Traits[V, A] { return &h.held }

// An Aggregator is a type that embeds a [Holder]. Every aggregator of package agg is one.
type Aggregator[V, A any] interface{ sealed() *Traits[V, A] }

// Of returns the Traits of an aggregator.
func Of[V, A any](a Aggregator[V, A]) *Traits[V, A] { return a.sealed() }
