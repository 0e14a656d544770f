// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/statestore"
)

// A Scan reads a task's rows for a query, all as of one commit. An open scan keeps the stores from closing, so a task
// that ends aborts its scans instead of waiting for a slow reader. A Scan belongs to one goroutine.
type Scan struct {
	part  *Part
	began time.Time

	mu      sync.Mutex
	rows    statestore.RawRows
	aborted bool

	place, value []byte // copies, because an abort frees the row's memory
	timestamp    int64
}

// Scan starts reading a range of a store's rows. The caller must close the Scan unless it reads to the end.
func (p *Part) Scan(store string, span statestore.Span) (*Scan, error) {
	view, err := p.View(store)
	if err != nil {
		return nil, err
	}
	rows, err := view.Scan(span)
	if errors.Is(err, statestore.ErrIndexBuilding) {
		return nil, &ElsewhereError{Task: p.id, Indexing: span.Index}
	}
	if err != nil {
		return nil, err
	}
	s := &Scan{part: p, began: time.Now(), rows: rows, place: []byte{}, value: []byte{}} // an empty key is not nil
	p.mu.Lock()
	p.scans[s] = struct{}{}
	p.mu.Unlock()
	if err := p.Check(); err != nil { // the task may have ended before the scan was registered
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// ScanWatched is Scan for a caller that then follows the store's changelog. next is the offset of the first change that
// the scan does not include.
func (p *Part) ScanWatched(store string, span statestore.Span) (s *Scan, next int64, err error) {
	if p.task == nil {
		return nil, 0, errors.New("a global table can't be watched: read its topic")
	}
	begun := make(chan struct{})
	p.task.do(func(*worker) { // runs on the worker, so that no commit comes between opening the scan and reading the offset
		defer close(begun)
		if err = p.Check(); err != nil {
			return
		}
		if s, err = p.Scan(store, span); err == nil {
			i := slices.IndexFunc(p.task.stores.All, func(st *taskstore.Store) bool { return st.Name() == store })
			next = p.task.stores.All[i].Header.Position
		}
	})
	select {
	case <-begun:
		return s, next, err
	case <-p.app.done:
		return nil, 0, &ElsewhereError{Task: p.id}
	}
}

// Next moves to the next row. It returns false at the end or after an error, which Err returns.
func (s *Scan) Next() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.aborted || !s.rows.Next() {
		s.forget()
		return false
	}
	s.place, s.value, s.timestamp = append(s.place[:0], s.rows.Place()...), append(s.value[:0], s.rows.Value()...), s.rows.Timestamp()
	return true
}

// Place returns the row's sort key in the store. It is valid until Next.
func (s *Scan) Place() []byte { return s.place }

// Value returns the encoded value, valid until Next.
func (s *Scan) Value() []byte { return s.value }

// Timestamp returns the value's timestamp, in ms since the Unix epoch.
func (s *Scan) Timestamp() int64 { return s.timestamp }

// Err returns the error that ended the scan early, if any. It is an [*ElsewhereError] if the task has ended.
func (s *Scan) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.aborted {
		return &ElsewhereError{Task: s.part.id}
	}
	return s.rows.Err()
}

// Close releases the scan's resources. A second call does nothing.
func (s *Scan) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget()
	return s.rows.Close()
}

func (s *Scan) forget() {
	s.part.mu.Lock()
	defer s.part.mu.Unlock()
	delete(s.part.scans, s)
}

// abort ends the scan because its task is ending.
func (s *Scan) abort() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.aborted = true
	_ = s.rows.Close() // the reader gets an ElsewhereError instead
}
