// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/aggtraits"
)

// A summarized is an aggregate whose JSON has only the result, and lacks the state that further updates need.
type summarized interface{ summarized() }

// checked returns g after recording in it any invalid argument of its constructor, whose name is maker.
func (g Aggregator[V, A]) checked(maker string, hasFunc bool, err error) Aggregator[V, A] {
	if !hasFunc {
		err = errors.Join(errors.New("the function is nil"), err)
	}
	if err != nil {
		aggtraits.Of[V, A](g.adder).Err = fmt.Errorf("agg.%s: %w", maker, err)
	}
	return g
}

func zero[A any]() (a A) { return a }
