// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// A logLimit is a log handler that rate-limits warnings and errors by message. Without it, a full data disk would cause
// one error line for every batch, and those lines would fill the disk that holds the log file.
//
// Each message may be logged logBurst times per logPeriod. The last line that passes in a period announces that further
// lines will be dropped. The first line of a later period reports how many were dropped.
type logLimit struct {
	next   slog.Handler
	shared *logCounts
}

// logCounts is the state that a logLimit shares with the handlers derived from it.
type logCounts struct {
	level atomic.Pointer[slog.Level] // set by an administrator; nil: the next handler decides

	mu        sync.Mutex
	byMessage map[string]*logCount // stays small, because the messages are constants
}

type logCount struct {
	since   time.Time
	n       int // records in the current period
	dropped int
}

const (
	logPeriod = 10 * time.Second
	logBurst  = 20
)

func newLogLimit(next slog.Handler) *logLimit {
	if l, ok := next.(*logLimit); ok {
		next = l.next
	}
	return &logLimit{next: next, shared: &logCounts{byMessage: make(map[string]*logCount)}}
}

// setLevel overrides the level of the next handler, for l and all handlers derived from it.
func (l *logLimit) setLevel(level slog.Level) { l.shared.level.Store(&level) }

// Enabled implements [slog.Handler].
func (l *logLimit) Enabled(ctx context.Context, level slog.Level) bool {
	if lowest := l.shared.level.Load(); lowest != nil {
		return level >= *lowest
	}
	return l.next.Enabled(ctx, level)
}

// WithAttrs implements [slog.Handler].
func (l *logLimit) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logLimit{next: l.next.WithAttrs(attrs), shared: l.shared}
}

// WithGroup implements [slog.Handler].
func (l *logLimit) WithGroup(name string) slog.Handler {
	return &logLimit{next: l.next.WithGroup(name), shared: l.shared}
}

// Handle implements [slog.Handler].
func (l *logLimit) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn {
		pass, note := l.shared.count(r.Message, r.Time)
		if !pass {
			return nil
		}
		if note.Key != "" {
			r = r.Clone()
			r.AddAttrs(note)
		}
	}
	return l.next.Handle(ctx, r)
}

// count counts a record. It reports whether the record may pass, and returns an attribute to add to it, if any.
func (c *logCounts) count(message string, now time.Time) (pass bool, note slog.Attr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.byMessage[message]
	if n == nil {
		n = new(logCount)
		c.byMessage[message] = n
	}
	if now.Sub(n.since) >= logPeriod {
		if n.dropped > 0 {
			note = slog.Int("left_out_before", n.dropped)
		}
		*n = logCount{since: now}
	}
	n.n++
	switch {
	case n.n > logBurst:
		n.dropped++
		return false, note
	case n.n == logBurst:
		note = slog.String("more_like_this", "left out for "+logPeriod.String())
	}
	return true, note
}
