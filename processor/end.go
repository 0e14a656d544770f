// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"context"
	"errors"
	"time"
)

// An End bounds the input of an application: see Config.End.
type End struct {
	// Time ends each input partition before the record that takes its event time to Time or beyond. Default: each
	// partition ends at the offset that it has when the run begins.
	Time time.Time
	// Finish closes all windows and fires all timers at the end. The application then accepts no more input. Default:
	// windows stay open, and a later start continues.
	Finish bool
}

// A Summary describes a run that has reached its [End].
type Summary struct{}

// AwaitEnd waits until all instances have reached Config.End, and the sinks have flushed the results. The App keeps
// running, so that its stores can be queried.
func (a *App) AwaitEnd(context.Context) (Summary, error) { return Summary{}, errors.ErrUnsupported }
