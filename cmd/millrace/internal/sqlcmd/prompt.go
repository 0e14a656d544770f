// SPDX-License-Identifier: Apache-2.0

package sqlcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

// maxTyped is the length at which package term stops taking characters.
const maxTyped = 4096

// interact reads statements from a terminal until .quit or Ctrl-D. Ctrl-C ends only a statement.
// Prompts and errors go to screen.
func (s *shell) interact(ctx context.Context, terminal *os.File, screen io.Writer) error {
	tables, err := s.db.Tables(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(screen, "%s. End a statement with a semicolon; .help lists the commands.\n", cli.Count(len(tables), "table"))
	keys := &keyboard{in: bufio.NewReader(terminal), Writer: screen}
	editor := term.NewTerminal(keys, "")
	for {
		if editor.SetPrompt("sql> "); s.pending.Len() > 0 {
			editor.SetPrompt("...> ")
		}
		line, err := readLine(int(terminal.Fd()), editor)
		switch {
		case errors.Is(err, io.EOF):
			fmt.Fprintln(screen)
			return nil
		case err != nil:
			return err
		case keys.cancelled:
			keys.cancelled = false
			s.pending.Reset()
			continue
		case utf8.RuneCountInString(line) >= maxTyped:
			s.pending.Reset()
			err = fmt.Errorf("a line at the prompt must be shorter than %d characters", maxTyped)
		default:
			running, stop := signal.NotifyContext(ctx, os.Interrupt)
			if err = s.line(running, line+"\n"); err != nil && running.Err() != nil {
				err = errors.New("interrupted")
			}
			stop()
		}
		if errors.Is(err, errQuit) {
			return nil
		} else if err != nil {
			fmt.Fprintln(screen, "error:", cli.Clean(err.Error()))
		}
	}
}

// readLine reads a line in raw mode. Statements run in the usual mode, in which Ctrl-C is a signal.
func readLine(fd int, editor *term.Terminal) (line string, err error) {
	before, err := term.MakeRaw(fd)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, term.Restore(fd, before)) }()
	if width, height, err := term.GetSize(fd); err == nil && width > 0 {
		_ = editor.SetSize(width, height) // a failed write fails the next one too
	}
	return editor.ReadLine()
}

// A keyboard passes keys to the line editor, one at a time. The editor would end the input at Ctrl-C, and drop tabs.
type keyboard struct {
	in *bufio.Reader
	io.Writer
	cancelled bool // the last line ended with Ctrl-C
}

func (k *keyboard) Read(p []byte) (int, error) {
	const ctrlC, endClearEnter = 3, "\x05\x15\r"
	key, err := k.in.ReadByte()
	switch {
	case err != nil:
		return 0, err
	case key == ctrlC:
		k.cancelled = true
		return copy(p, endClearEnter), nil
	case key == '\t':
		key = ' '
	}
	return copy(p, []byte{key}), nil
}
