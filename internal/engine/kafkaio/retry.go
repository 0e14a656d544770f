// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/sys/backoff"
)

var (
	retryBackoff = backoff.Exponential{First: 100 * time.Millisecond, Max: 2 * time.Second}
	// txnBackoff is for a request that came while the transaction before it was ending.
	txnBackoff = backoff.Exponential{First: 5 * time.Millisecond, Max: 80 * time.Millisecond}
)

// wait waits before retry n. The error is that of the context.
func wait(ctx context.Context, n int) error { return retryBackoff.Wait(ctx, n) }

// retrying calls ask until it succeeds, or fails in a way that another try does not change.
func retrying(ctx context.Context, ask func() error) error {
	for try := 1; ; try++ {
		if err := ask(); !kerr.IsRetriable(err) {
			return err
		}
		if err := wait(ctx, try); err != nil {
			return err
		}
	}
}

// Unreached reports whether a request has failed on its way to a broker, and another try may succeed. That includes a
// broker that has left the metadata since it was chosen.
func Unreached(err error) bool {
	return kgo.IsRetryableBrokerErr(err) || watchdog.BrokerLeft(err)
}

// asker sends requests, and waits until a broker can be reached. The client waits too, but it gives up after a few
// tries on requests that it splits by leader or coordinator. If the context ends meanwhile, the error is the
// context's, with the last failure.
type asker struct{ client *kgo.Client }

// Request implements kmsg.Requestor.
func (a asker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	for try := 1; ; try++ {
		resp, err := a.client.Request(ctx, req)
		if Unreached(err) && wait(ctx, try) == nil {
			continue
		}
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
		return resp, err
	}
}
