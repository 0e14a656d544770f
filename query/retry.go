// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/processor/observe"
)

// An UnavailableError means that no instance can serve a task at the moment. It gives the reason: the task is moving or
// restoring, or the instance is starting.
type UnavailableError = observe.UnavailableError

// ErrEnded means that the application has stopped on the queried instance.
var ErrEnded = errors.New("the application has ended")

// ErrBrokenOff means that a scan was interrupted before its last row, for example because a task moved. The caller may
// start the scan again.
var ErrBrokenOff = errors.New("the scan was interrupted")

// ErrUnreachable means that the instance that owns a task does not respond.
var ErrUnreachable = errors.New("an instance does not respond; if it has died, its tasks move when its session times out, or immediately after 'millrace groups remove-member'")

// ErrInvalidQuery means that a query is not valid for its store or topic.
var ErrInvalidQuery = errors.New("invalid query")

// retry calls a function until it succeeds or fails permanently.
func (s *source) retry(ctx context.Context, o *options, what func() error) error {
	for try := 1; ; try++ {
		err := what()
		if err == nil {
			return nil
		}
		if err = s.again(ctx, try, o, err); err != nil {
			return err
		}
	}
}

// errBehind means that a global table has not yet read a record that the query waits for.
var errBehind = errors.New("the global table is not loaded yet")

// again waits and then returns nil if err is worth a retry. Otherwise it returns the query's final error.
func (s *source) again(ctx context.Context, try int, o *options, err error) error {
	if !isRetriable(err) {
		return err
	}
	select {
	case <-s.app.Done():
		return s.ended()
	default:
	}
	if o.here {
		return err
	}
	delays := backoff.Exponential{First: 5 * time.Millisecond, Max: 200 * time.Millisecond}
	if ended := delays.Wait(ctx, try+1); ended != nil {
		return fmt.Errorf("%w (%w)", err, ended)
	}
	return nil
}

// brokenOff returns the error for a scan that fails after it has yielded rows.
func (s *source) brokenOff(why error) error {
	select {
	case <-s.app.Done():
		return s.ended()
	default:
		return fmt.Errorf("%w: %w", ErrBrokenOff, why)
	}
}

func (s *source) ended() error {
	if err := s.app.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrEnded, err)
	}
	return ErrEnded
}

// isRetriable reports whether an error is temporary: a task is moving, or an instance is starting or stopping.
func isRetriable(err error) bool {
	if errors.Is(err, ErrBrokenOff) {
		return false
	}
	return unavailable(err) || errors.Is(err, ErrUnreachable) || errors.Is(err, errBehind) || errors.Is(err, errUncommitted) || errors.Is(err, statestore.ErrClosed)
}
