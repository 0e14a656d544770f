// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"
)

// A Progress is one terminal line that shows the progress of a long command. It is not safe for concurrent use.
type Progress struct {
	w     io.Writer // nil: not a terminal
	next  time.Time
	shown bool
}

const progressEvery = 250 * time.Millisecond

// NewProgress returns a progress line on w. It prints nothing if w is not a terminal.
func NewProgress(w io.Writer) *Progress {
	p := &Progress{next: time.Now().Add(progressEvery)}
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
func (p *Progress) Show(format string, args ...any) {
	if p.w == nil {
		return
	}
	if now := time.Now(); now.After(p.next) {
		fmt.Fprintf(p.w, "\r\x1b[K"+format, args...)
		p.next, p.shown = now.Add(progressEvery), true
	}
}

// Clear removes the line.
func (p *Progress) Clear() {
	if p.shown {
		fmt.Fprint(p.w, "\r\x1b[K")
		p.shown = false
	}
}
