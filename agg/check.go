// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"errors"
	"fmt"
	"strings"
)

// A summarized is an aggregate whose JSON holds its result only.
type summarized interface{ summarized() }

// Check returns what is wrong with the aggregator, if its aggregates are stored in the encoding of that name.
func (g *adder[V, A]) Check(encoding string) error {
	if _, ok := any((*A)(nil)).(summarized); ok && strings.HasPrefix(encoding, "json(") {
		return errors.Join(g.err, errSummary)
	}
	return g.err
}

// checked returns g with the errors in the arguments of the function that made it.
func (g Aggregator[V, A]) checked(maker string, hasFunc bool, err error) Aggregator[V, A] {
	if !hasFunc {
		err = errors.Join(errors.New("the function is nil"), err)
	}
	if err != nil {
		g.err = fmt.Errorf("agg.%s: %w", maker, err)
	}
	return g
}

func zero[A any]() (a A) { return a }
