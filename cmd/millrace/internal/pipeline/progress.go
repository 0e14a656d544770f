// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/millrace/millrace/connect"
)

// A statusLine is the last line of a terminal, such as a statusline.Line.
type statusLine interface {
	Show(format string, args ...any)
	Clear()
}

// A progress lets the log share one terminal with a status line that shows the run's record counts. The logger must
// write through the progress.
type progress struct {
	mu   sync.Mutex
	w    io.Writer
	line statusLine
}

func (g *progress) Write(text []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.line.Clear()
	return g.w.Write(text)
}

// follow shows the counts every second. The returned function stops the updates and clears the line.
func (g *progress) follow(ctx context.Context, p *pipeline, statuses func(context.Context) ([]connect.Status, error)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for began, tick := time.Now(), time.Tick(time.Second); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			if all, err := statuses(ctx); err == nil { // the watcher in run.go reports failures
				g.mu.Lock()
				g.line.Show("%s in %s", sum(all).progress(p), time.Since(began).Truncate(time.Second))
				g.mu.Unlock()
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
		_, _ = g.Write(nil) // it only clears the line
	}
}
