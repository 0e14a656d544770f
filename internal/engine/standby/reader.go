// SPDX-License-Identifier: Apache-2.0

package standby

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine/taskstore"
)

// ErrStopped means that a replica has stopped, or has handed its stores to the task.
var ErrStopped = errors.New("the standby has stopped")

// A Reader lends the stores of a replica to queries while the replica waits between two polls. At those times the
// stores have read their changelogs to the end, unless memory is short.
type Reader struct {
	stores *taskstore.Set
	// free holds a token while nobody uses the stores. It is closed when the replica stops.
	free chan struct{}

	// Guarded by the token.
	current time.Time // the stores have all commits before this time, and the task was running then
	failed  error     // of a write on behalf of a query; the stores are unusable afterwards
}

// Read calls open while the committed view of the named store has all rows that the replica has read. It returns their
// age: the time since the replica last saw the task at work. A task without input looks like a dead one from here, so
// the age is an upper bound.
func (r *Reader) Read(ctx context.Context, store string, open func() error) (age time.Duration, err error) {
	select {
	case _, ok := <-r.free:
		if !ok {
			return 0, ErrStopped
		}
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	defer func() { r.free <- struct{}{} }()
	for _, st := range r.stores.All {
		if st.Name() == store && r.failed == nil {
			r.failed = st.Core.Apply()
		}
	}
	if r.failed != nil {
		return 0, ErrStopped
	}
	return time.Since(r.current), open()
}

// lend lets queries use the stores during a wait. The replica's goroutine calls it.
func (r *Reader) lend(wait func()) error {
	r.free <- struct{}{}
	wait()
	<-r.free
	if r.failed != nil {
		return fmt.Errorf("write a store for a query: %w", r.failed)
	}
	return nil
}
