// SPDX-License-Identifier: Apache-2.0

package httpclient

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	maxBackoff    = 10 * time.Second
	maxRetryAfter = time.Hour
)

type temporary struct{ error }

func (t temporary) Unwrap() error { return t.error }

// Temporary marks an error as retriable for [Client.Retry].
func Temporary(err error) error { return temporary{err} }

// Busy reports whether a status code means that the same request may succeed later.
func Busy(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= 500
}

// Send sends a request, with retries as in [Client.Retry].
func (c *Client) Send(ctx context.Context, r Request) (answer Answer, err error) {
	err = c.Retry(ctx, func() error {
		answer, err = c.Do(ctx, r)
		return err
	})
	return answer, err
}

// Retry calls the function try. It calls try again after a network error, a [Busy] status or a [Temporary] error, as
// often as the client's options allow.
func (c *Client) Retry(ctx context.Context, try func() error) error {
	delays := backoff.Exponential{First: c.options.Backoff, Max: max(c.options.Backoff, maxBackoff)}
	for tries := 1; ; tries++ {
		err := try()
		_, passes := errors.AsType[temporary](err)
		switch {
		case !passes && !Busy(Status(err)):
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case tries > c.options.Retries:
			return fmt.Errorf("try %d: %w", tries, err)
		}
		delay := delays.Delay(tries)
		pause := max(delay+rand.N(delay/4+1), retryAfter(err))
		if tries == 1 {
			c.log.Warn("a request failed and will be retried", "in", pause.Round(time.Millisecond), "err", err)
		}
		if backoff.Sleep(ctx, pause) != nil {
			return ctx.Err()
		}
	}
}

// retryAfter returns the delay that the server requested, in seconds or as a date (RFC 9110, 10.2.3).
func retryAfter(err error) time.Duration {
	statusErr, ok := errors.AsType[*StatusError](err)
	if !ok {
		return 0
	}
	text := statusErr.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if date, err := http.ParseTime(text); err == nil {
		return min(time.Until(date), maxRetryAfter)
	}
	return 0
}
