// SPDX-License-Identifier: Apache-2.0

// Package statusline shows the progress of long work in a terminal.
package statusline

import (
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"
)

// A Line is one terminal line that shows the progress of long work. It is not safe for concurrent use.
type Line struct {
	w     io.Writer // nil: not a terminal
	next  time.Time
	shown bool
}

const interval = 250 * time.Millisecond

// New returns a progress line on w. It prints nothing if w is not a terminal.
func New(w io.Writer) *Line {
	p := &Line{next: time.Now().Add(interval)}
	if IsTerminal(w) {
		p.w = w
	}
	return p
}

// IsTerminal reports whether v, a reader or a writer, is a terminal.
func IsTerminal(v any) bool {
	f, ok := v.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Show writes the line, a few times a second at most.
func (p *Line) Show(format string, args ...any) {
	if p.w == nil {
		return
	}
	if now := time.Now(); now.After(p.next) {
		_, _ = fmt.Fprintf(p.w, "\r\x1b[K"+format, args...)
		p.next, p.shown = now.Add(interval), true
	}
}

// Clear removes the line.
func (p *Line) Clear() {
	if p.shown {
		_, _ = fmt.Fprint(p.w, "\r\x1b[K")
		p.shown = false
	}
}
