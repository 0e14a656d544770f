// SPDX-License-Identifier: Apache-2.0

package task

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/millrace/millrace/processor/observe"
)

// PanicError is declared in package observe, where programs can look it up.
type PanicError = observe.PanicError

// panics caches the stacks of recent panics. Printing a stack takes as long as processing hundreds of records, and a
// bug that panics for one record usually does so for many. Any goroutine may use it.
type panics struct {
	traces [8]atomic.Pointer[trace]
	made   atomic.Uint32
}

type trace struct {
	calls []uintptr
	site  string
	stack []byte
}

// describe builds the error for a panic. It must be called by the deferred function that recovered the panic.
func (p *panics) describe(v any) *PanicError {
	var room [100]uintptr // the deepest stack that the runtime prints in full
	calls := room[:runtime.Callers(3, room[:])]
	t := p.find(calls)
	if t == nil || len(calls) == len(room) {
		t = &trace{calls: slices.Clone(calls), stack: debug.Stack()}
		t.site = siteOf(t.calls)
		p.traces[p.made.Add(1)%uint32(len(p.traces))].Store(t)
	}
	return &PanicError{Value: v, Site: t.site, Stack: slices.Clone(t.stack)}
}

func (p *panics) find(calls []uintptr) *trace {
	for i := range p.traces {
		if t := p.traces[i].Load(); t != nil && slices.Equal(t.calls, calls) {
			return t
		}
	}
	return nil
}

// siteOf returns the Site of a [PanicError].
func siteOf(calls []uintptr) (site string) {
	frames := runtime.CallersFrames(calls)
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if f.File == "" || strings.HasPrefix(f.Function, "runtime.") {
			continue
		}
		if !ours(f) {
			return fmt.Sprintf("%s:%d", f.File, f.Line)
		}
		if site == "" {
			site = fmt.Sprintf("%s:%d", f.File, f.Line) // fall back to the innermost frame of the library
		}
	}
	return site
}

const module = "github.com/millrace/millrace/"

// ours reports whether a frame belongs to the library rather than to user code. Tests count as user code.
func ours(f runtime.Frame) bool {
	rest, ok := strings.CutPrefix(f.Function, module)
	if !ok || strings.HasSuffix(f.File, "_test.go") {
		return false
	}
	for _, programs := range []string{"examples/", "benchmarks/", "cmd/"} {
		if strings.HasPrefix(rest, programs) {
			return false
		}
	}
	return true
}
