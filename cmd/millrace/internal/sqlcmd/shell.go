// SPDX-License-Identifier: Apache-2.0

package sqlcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/millrace/millrace/cmd/millrace/internal/storesql"
)

// A shell runs the statements and commands in lines of input.
type shell struct {
	db      *storesql.DB
	out     io.Writer
	write   func(*bufio.Writer, *storesql.Result) error
	pending strings.Builder // an unfinished statement
}

var (
	errQuit    = errors.New("quit")
	errTooLong = fmt.Errorf("the statement is longer than %d MiB", storesql.MaxStatementBytes>>20)
)

// script runs all of its input, up to the first error. The last statement needs no semicolon.
func (s *shell) script(ctx context.Context, in io.Reader) error {
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, storesql.MaxStatementBytes)
	lines.Split(func(data []byte, end bool) (int, []byte, error) { // a string may have a carriage return
		n, _, err := bufio.ScanLines(data, end)
		if n == 0 {
			return 0, nil, err
		}
		return n, data[:n], err
	})
	for lines.Scan() {
		if err := s.line(ctx, lines.Text()); errors.Is(err, errQuit) {
			return nil
		} else if err != nil {
			return err
		}
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return errTooLong
	case err != nil:
		return fmt.Errorf("read the statements: %w", err)
	}
	if _, rest := storesql.Split(s.pending.String()); rest != "" {
		return s.run(ctx, rest)
	}
	return nil
}

// line runs the statements that a line completes.
func (s *shell) line(ctx context.Context, line string) error {
	if s.pending.Len() == 0 && isCommand(line) {
		switch name, _ := splitCommand(line); name {
		case ".quit", ".exit":
			return errQuit
		case ".help":
			_, err := fmt.Fprintln(s.out, help)
			return err
		}
		return s.run(ctx, line)
	}
	begun := s.pending.Len() > 0
	if s.pending.WriteString(line); s.pending.Len() > storesql.MaxStatementBytes {
		s.pending.Reset()
		return errTooLong
	}
	if begun && !strings.Contains(line, ";") && !strings.Contains(line, "*/") {
		return nil
	}
	statements, rest := storesql.Split(s.pending.String())
	s.pending.Reset()
	for _, statement := range statements {
		if err := s.run(ctx, statement); err != nil {
			return err
		}
	}
	s.pending.WriteString(rest)
	return nil
}

func (s *shell) run(ctx context.Context, text string) error {
	result, err := execute(ctx, s.db, text)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(interruptible{ctx, s.out}, 32<<10)
	if err := s.write(w, result); err != nil {
		return err
	}
	return w.Flush()
}

// interruptible ends a long output with its context.
type interruptible struct {
	ctx context.Context
	out io.Writer
}

func (w interruptible) Write(p []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	return w.out.Write(p)
}
