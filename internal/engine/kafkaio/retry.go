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
	// txnBackoff is for a request that arrived while the previous transaction was still ending.
	txnBackoff = backoff.Exponential{First: 5 * time.Millisecond, Max: 80 * time.Millisecond}
)

// wait sleeps before retry n. It returns the context's error if the context ends first.
func wait(ctx context.Context, n int) error { return retryBackoff.Wait(ctx, n) }

// retrying calls the function ask until it succeeds or returns an error that is not retriable.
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

// Unreached reports whether a request failed before it reached a broker, so that a retry may succeed. This includes a
// broker that has left the cluster metadata since it was chosen.
func Unreached(err error) bool {
	return kgo.IsRetryableBrokerErr(err) || watchdog.BrokerLeft(err)
}

// requestor sends requests, and retries until a broker is reachable. franz-go retries too, but gives up after a few
// tries for requests that it splits by leader or coordinator. If the context ends first, the error wraps both the
// context's error and the last failure.
type requestor struct{ client *kgo.Client }

// Request implements kmsg.Requestor.
func (a requestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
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
