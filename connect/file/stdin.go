// SPDX-License-Identifier: Apache-2.0

package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/sourcefile"
	"github.com/millrace/millrace/internal/encoding/formats"
)

// stdinPath is the path that means standard input.
const stdinPath = "-"

// A pipe is input that can be read only once.
type pipe struct {
	in io.Reader

	mu     sync.Mutex
	failed error // the error of a run that consumed input and may not have committed it
}

var stdin = &pipe{in: os.Stdin}

// read sends the records of the pipe. After a failed run, every later run fails too, because a pipe cannot be read
// again from a stored position.
func (p *pipe) read(ctx context.Context, s Source, task *connect.Task, out connect.Output) error {
	if task.Index > 0 {
		return nil
	}
	if !p.mu.TryLock() {
		return errors.New("another connector is reading standard input")
	}
	defer p.mu.Unlock()
	if p.failed != nil {
		return fmt.Errorf("standard input can't be read again after an error: %w", p.failed)
	}
	p.failed = p.send(ctx, s, task, out)
	return p.failed
}

func (p *pipe) send(ctx context.Context, s Source, task *connect.Task, out connect.Output) error {
	in := &chunks{ctx: ctx, next: make(chan chunk), commit: out.Commit, pause: s.Poll}
	ended := make(chan struct{})
	defer close(ended)
	go in.fill(p.in, ended) // not awaited, because a read of standard input cannot be interrupted
	f := formats.File{Name: "standard input", Content: in}
	if s.Follow {
		f.Paused = in.paused
	}
	reader := formats.NewReader(task.Log, s.Format, s.Reading)
	if err := reader.Open(f, formats.Position{}, false); err != nil {
		return err
	}
	if err := reader.Send(ctx, sourcefile.Output(task, out), func() error { return out.Mark(connect.PartOf("filename", stdinPath), nil) }); err != nil {
		return err
	}
	return out.Commit()
}

// chunks is an [io.Reader] over the data that a goroutine reads from a pipe. Because the goroutine does the blocking
// reads, Read can be canceled, and can commit the records sent so far while the pipe is idle.
type chunks struct {
	ctx    context.Context
	next   chan chunk
	commit func() error
	pause  time.Duration
	have   chunk
}

type chunk struct {
	data []byte
	err  error
}

func (c *chunks) fill(in io.Reader, ended <-chan struct{}) {
	for {
		data := make([]byte, 64<<10)
		n, err := in.Read(data)
		select {
		case c.next <- chunk{data[:n], err}:
		case <-ended:
			return
		}
		if err != nil {
			return
		}
	}
}

// paused waits for input, and reports whether none arrived within c.pause.
func (c *chunks) paused() bool {
	if len(c.have.data) > 0 || c.have.err != nil {
		return false
	}
	select {
	case c.have = <-c.next:
		return false
	case <-time.After(c.pause):
		return true
	}
}

// Read implements [io.Reader].
func (c *chunks) Read(p []byte) (int, error) {
	if c.paused() {
		if err := c.commit(); err != nil {
			return 0, err
		}
		select {
		case c.have = <-c.next:
		case <-c.ctx.Done():
			return 0, c.ctx.Err()
		}
	}
	n := copy(p, c.have.data)
	if c.have.data = c.have.data[n:]; len(c.have.data) > 0 {
		return n, nil
	}
	return n, c.have.err
}

// Seek implements [io.Seeker]. It is never needed: a [formats.Reader] seeks only to resume at a stored position, and a
// pipe has none.
func (*chunks) Seek(int64, int) (int64, error) { return 0, errors.ErrUnsupported }
