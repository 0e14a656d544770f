// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"context"
	"sync/atomic"
	"time"
)

// Work measures how long the broker works on one request: the handler's elapsed time, minus its waits, plus the time of
// other goroutines that help. It is carried in the request's context. A nil Work counts nothing.
type Work struct{ waited, elsewhere atomic.Int64 }

type workKey struct{}

// WithWork returns a context with a new Work.
func WithWork(ctx context.Context) (context.Context, *Work) {
	w := new(Work)
	return context.WithValue(ctx, workKey{}, w), w
}

// WorkOf returns the Work of a context, or nil.
func WorkOf(ctx context.Context) *Work {
	w, _ := ctx.Value(workKey{}).(*Work)
	return w
}

// Now returns the start of a span to count. A nil Work does not read the clock.
func (w *Work) Now() time.Time {
	if w == nil {
		return time.Time{}
	}
	return time.Now()
}

// Waited records that the handler has been waiting from the given time until now.
func (w *Work) Waited(since time.Time) {
	if w != nil {
		w.waited.Add(int64(time.Since(since)))
	}
}

// Helped records that another goroutine has worked on the request from the given time until now.
func (w *Work) Helped(since time.Time) {
	if w != nil {
		w.elsewhere.Add(int64(time.Since(since)))
	}
}

// Of returns the working time of a request, given its handler's elapsed time.
func (w *Work) Of(took time.Duration) time.Duration {
	return max(took-time.Duration(w.waited.Load()), 0) + time.Duration(w.elsewhere.Load())
}
