// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/processor/observe"
	"github.com/millrace/millrace/state"
)

// An UnavailableError says that nobody can answer for a task now, and why: it moves, it is being restored, or the
// instance is starting.
type UnavailableError = observe.UnavailableError

// ErrEnded says that the application has ended on the instance that was asked.
var ErrEnded = errors.New("the application has ended")

// ErrBrokenOff says that a scan has ended before it had all rows, as when a task moves. It can begin anew.
var ErrBrokenOff = errors.New("the scan has broken off")

// ErrAway says that an instance that has a task does not answer.
var ErrAway = errors.New("an instance does not answer; if it has died, its tasks move when its session ends, or at once by 'millrace groups remove-member'")

// ErrQuestion says that a question makes no sense for its store or topic.
var ErrQuestion = errors.New("the question makes no sense")

// retry tries something until it works, or fails for good.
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

// errBehind says that a global table has not read a record yet.
var errBehind = errors.New("the global table is not there yet")

// again waits before the next try, if err may be over by then. Else it returns what the query ends with.
func (s *source) again(ctx context.Context, try int, o *options, err error) error {
	if !passes(err) {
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

// brokenOff is what a scan ends with that has given rows, for a reason.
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

// passes reports whether an error is one of a task that moves, or of an instance that starts or ends.
func passes(err error) bool {
	if errors.Is(err, ErrBrokenOff) {
		return false
	}
	return unavailable(err) || errors.Is(err, ErrAway) || errors.Is(err, errBehind) || errors.Is(err, state.ErrClosed)
}
