// SPDX-License-Identifier: Apache-2.0

package mirrors

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/sys/backoff"
)

const pollEvery = 200 * time.Millisecond

// AwaitPromotion blocks until all the topics have become ordinary topics. Call it after [Set] has put the topics into
// the state Draining or Promoting. It fails if a topic turns out to be Stopped or Following. If ctx ends first, the
// promotion continues, and the error says what it is waiting for.
func AwaitPromotion(ctx context.Context, cl *kgo.Client, topics ...string) error {
	const settled = 10 // the number of polls after which all brokers are assumed to know the new state
	var waits error
	for poll := 0; len(topics) > 0; poll++ {
		left, err := List(ctx, cl, topics...)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			waits = err
		case len(left) == 0:
			return nil
		default:
			waits = describe(&left[0])
		}
		for _, t := range left {
			if poll >= settled && (t.State == Stopped || t.State == Following) {
				return describe(&t)
			}
		}
		if backoff.Sleep(ctx, pollEvery) != nil {
			if waits == nil {
				return ctx.Err()
			}
			return fmt.Errorf("%w: %w", waits, ctx.Err())
		}
	}
	return nil
}

func describe(t *Topic) error {
	lag := "the source has not responded"
	if t.Lag() >= 0 {
		lag = fmt.Sprint("its lag is ", t.Lag())
	}
	return fmt.Errorf("topic %s is %s: %s", t.Name, t.State, cmp.Or(t.Problem(), lag))
}
