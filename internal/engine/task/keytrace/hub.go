// SPDX-License-Identifier: Apache-2.0

// Package keytrace follows the records of a few keys through the operators of an instance's tasks.
//
// A viewer starts a [Trace] at the instance's [Hub]. Each task notices that before its next slice of records, and
// creates a [Tracer], to which its operators then report every record. The tracer keeps a record that has a followed
// key, or that results from such a record in the same task. It collects what one input record or timer causes in a
// [Passage], and adds that to the trace's buffer. A task never waits for a viewer: while the buffer is full, passages
// are only counted.
package keytrace

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// MaxTraces limits the open traces of an instance, because each one compares keys at every operator.
const MaxTraces = 8

// The buffer of a trace is full at this many passages, or at this many bytes of their keys and values.
const (
	maxBuffered      = 500
	maxBufferedBytes = 4 << 20
)

// ErrTooMany means that [MaxTraces] traces are open.
var ErrTooMany = errors.New("too many traces are open")

// A Hub holds the open traces of an instance. The zero Hub has none. It is safe for concurrent use.
type Hub struct {
	mu   sync.Mutex // orders the changes of open
	open atomic.Pointer[Traces]
}

// Traces is an immutable list of traces.
type Traces []*Trace

// Open returns the open traces, or nil if there are none. The pointer changes whenever the list does. h may be nil.
func (h *Hub) Open() *Traces {
	if h == nil {
		return nil
	}
	return h.open.Load()
}

// Start begins to follow keys, given as text: see [Accepts]. The caller must close the trace.
func (h *Hub) Start(keys []string, now func() time.Time) (*Trace, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var open Traces
	if p := h.open.Load(); p != nil {
		open = *p
	}
	if len(open) >= MaxTraces {
		return nil, ErrTooMany
	}
	t := &Trace{hub: h, keys: slices.Clone(keys), now: now}
	h.open.Store(new(append(slices.Clip(open), t)))
	return t, nil
}

func (h *Hub) remove(t *Trace) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.open.Load()
	if p == nil {
		return
	}
	if rest := slices.DeleteFunc(slices.Clone(*p), func(x *Trace) bool { return x == t }); len(rest) > 0 {
		h.open.Store(&rest)
	} else {
		h.open.Store(nil)
	}
}

// A Trace buffers the passages of some keys for one viewer. It is safe for concurrent use.
type Trace struct {
	hub  *Hub
	keys []string
	now  func() time.Time
	full atomic.Bool // lets a task skip a passage before it has formatted anything

	mu       sync.Mutex
	passages []*Passage
	bytes    int
	skipped  int64
	closed   bool
}

// Take empties the buffer. It also returns how many passages were skipped after these, because the buffer was full.
func (t *Trace) Take() (passages []*Passage, skipped int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	passages, skipped = t.passages, t.skipped
	t.passages, t.bytes, t.skipped = nil, 0, 0
	t.full.Store(t.closed)
	return passages, skipped
}

// Close ends the trace and frees its buffer.
func (t *Trace) Close() {
	t.hub.remove(t)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.passages, t.closed = nil, true
	t.full.Store(true)
}

// add buffers a passage of the given size. It counts the passage as skipped if it is nil, or if the buffer is full.
func (t *Trace) add(p *Passage, bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p == nil || t.full.Load() {
		t.skipped++
		return
	}
	t.passages, t.bytes = append(t.passages, p), t.bytes+bytes
	t.full.Store(len(t.passages) >= maxBuffered || t.bytes >= maxBufferedBytes)
}
