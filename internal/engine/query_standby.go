// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/standby"
	"github.com/millrace/millrace/internal/statestore"
)

// A standbyID is the key of a standby's Part in the partRegistry. Queries for the task's owner never find such a Part.
type standbyID assign.TaskID

// serveStandby opens the stores of a standby to queries, until the returned function is called.
func (r *partRegistry) serveStandby(id assign.TaskID, stores []statestore.Core, reader *standby.Reader) (end func()) {
	p := &Part{app: r.app, id: id, stores: stores, standby: reader, scans: map[*Scan]struct{}{}}
	r.byID.Store(standbyID(id), p)
	return func() {
		r.byID.CompareAndDelete(standbyID(id), p)
		p.end()
	}
}

// HasStandby reports whether this instance has a standby of a task that has caught up, and so can be queried.
func (a *App) HasStandby(id assign.TaskID) bool {
	_, ok := a.parts.byID.Load(standbyID(id))
	return ok
}

// ScanStandby is [Part.Scan] for the standby of a task. It also returns the age of the rows: see [standby.Reader.Read].
func (a *App) ScanStandby(ctx context.Context, id assign.TaskID, store string, span statestore.Span) (s *Scan, age time.Duration, err error) {
	served, ok := a.parts.byID.Load(standbyID(id))
	if !ok {
		return nil, 0, &ElsewhereError{Task: id}
	}
	p := served.(*Part)
	age, err = p.standby.Read(ctx, store, func() (err error) {
		s, err = p.Scan(store, span)
		return err
	})
	if errors.Is(err, standby.ErrStopped) {
		err = &ElsewhereError{Task: id}
	}
	return s, age, err
}
