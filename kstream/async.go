// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
)

const (
	defaultCallTimeout = 10 * time.Second
	maxConcurrency     = 10_000
)

// MapValuesAsync is like [KStream.TryMapValues], for a function that waits for another service. Each task, that is each
// partition, runs up to limit calls at a time on other goroutines. A result has the key, timestamp and headers of its
// record. A commit waits for all calls in flight.
//
// The calls of one key run one after another, and their results keep that order. Records with a null key do not wait
// for each other. [InOrder] and [Unordered] let the calls of a key overlap. If a stateful operator follows, results are
// always emitted in input order, so that a slow call does not make its record late.
//
// f must return when ctx is done, which happens after the [Timeout] or when the task is dropped. The operator's error
// policy handles errors and panics. Its retries do not block other calls:
//
//	orders.MapValuesAsync(64, lookUp, kstream.Timeout(2*time.Second)).
//		OnError(processor.DeadLetter("unknown").Retry(3, 100*time.Millisecond))
//
// After a crash, f is called again for the records since the last commit, even under exactly-once. f must not modify
// what key and value point to. A trial does not call f, unless it allows calls.
func (s *KStream[K, V]) MapValuesAsync[V2 any](limit int, f func(ctx context.Context, key K, value V) (V2, error), options ...AsyncOption) *KStream[K, V2] {
	calls, err := asyncCalls(limit, options)
	flow.Check(s.end().T, err)
	flow.Check(s.end().T, checkConcurrent("MapValuesAsync", limit, f == nil))
	out := flow.Concurrent(*s.end(), "map-values-async", calls, f)
	whenMuted(&out, discard)
	return streamAt[K, V2](out)
}

// An AsyncOption is an option of [KStream.MapValuesAsync].
type AsyncOption interface{ applyAsync(*plan.Calls) error }

// Timeout cancels the context of a call after d. Each retry has its own timeout. Default: 10 s.
func Timeout(d time.Duration) AsyncOption { return callTimeout(d) }

// InOrder lets the calls of one key overlap, and emits all results in input order. It suits lookups, which change
// nothing in the service. Default: the calls of a key run one after another.
func InOrder() AsyncOption { return callOrder{kept: true} }

// Unordered lets the calls of one key overlap, and emits each result when its call returns, unless a stateful operator
// follows. Default: the calls of a key run one after another.
func Unordered() AsyncOption { return callOrder{} }

type callTimeout time.Duration

func (d callTimeout) applyAsync(c *plan.Calls) error {
	if c.Timeout = time.Duration(d); d <= 0 {
		return fmt.Errorf("the Timeout is %s, and must be positive", c.Timeout)
	}
	return nil
}

type callOrder struct{ kept bool }

func (o callOrder) applyAsync(c *plan.Calls) error {
	if !c.ByKey && c.InOrder != o.kept {
		return errors.New("InOrder and Unordered exclude each other")
	}
	c.ByKey, c.InOrder = false, o.kept
	return nil
}

func asyncCalls(limit int, options []AsyncOption) (plan.Calls, error) {
	c := plan.Calls{Limit: limit, Timeout: defaultCallTimeout, ByKey: true}
	for _, o := range options {
		if o == nil {
			return c, errors.New("MapValuesAsync: an option is nil")
		}
		if err := o.applyAsync(&c); err != nil {
			return c, fmt.Errorf("MapValuesAsync: %w", err)
		}
	}
	return c, nil
}

func checkConcurrent(method string, limit int, noFunction bool) error {
	switch {
	case limit < 1 || limit > maxConcurrency:
		return fmt.Errorf("%s: %d calls at a time: the number must be from 1 to %d", method, limit, maxConcurrency)
	case noFunction:
		return fmt.Errorf("%s: the function is nil", method)
	}
	return nil
}
