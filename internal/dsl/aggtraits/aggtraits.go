// SPDX-License-Identifier: Apache-2.0

// Package aggtraits passes the properties of an aggregator that only the operators need from package agg to them.
package aggtraits

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/internal/dsl/exactsum"
	"github.com/millrace/millrace/opt"
)

// Traits are the properties of an aggregator of values V into aggregates A.
type Traits[V, A any] struct {
	// InPlace is true if the aggregator's Owned methods may modify the aggregate that they are given.
	InPlace bool
	// Share returns a view of an aggregate that no later AddOwned modifies, so that others may hold it while the
	// aggregate grows. It is nil if only a copy is safe.
	Share func(A) A
	// IgnoresOrder is true if the result does not depend on the order of the values.
	IgnoresOrder bool
	// Narrow is true for a sum of less than 64 bits. Ordinary input overflows it, and which record then fails depends on
	// how the values are grouped.
	Narrow bool
	// Exact removes out from a and adds in without a rounding error, given the exact sum behind a. It is nil if the
	// aggregator never rounds. An aggregation that removes values always uses it.
	Exact func(a A, sum *exactsum.Sum, out, in opt.V[V]) A
	// Drifts is true if an aggregation that only adds needs Exact too.
	Drifts bool
	// Err reports invalid arguments of the function that created the aggregator.
	Err error
	// JSONErr is the reason why the aggregates cannot be stored as JSON, or nil.
	JSONErr error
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

// sealed also keeps other types from implementing agg.Any. The compiler shows its name to a program that tries.
func (h *Holder[V, A]) sealed() *Traits[V, A] { return &h.held }

// An Aggregator is a type that embeds a [Holder]. Every aggregator of package agg is one.
type Aggregator[V, A any] interface{ sealed() *Traits[V, A] }

// Of returns the Traits of an aggregator.
func Of[V, A any](a Aggregator[V, A]) *Traits[V, A] { return a.sealed() }
