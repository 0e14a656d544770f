// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

const maxPasswordBytes = 16 << 10

// ReadPassword reads a password from the input, which must hold exactly one non-empty line. If the input is a terminal,
// ReadPassword writes a prompt to prompts and reads the password twice, without echo.
func ReadPassword(in io.Reader, prompts io.Writer) (string, error) {
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return askPassword(f, prompts)
	}
	text, err := io.ReadAll(io.LimitReader(Text(in), maxPasswordBytes+1))
	switch password := strings.Trim(string(text), "\r\n"); {
	case err != nil:
		return "", fmt.Errorf("read the password: %w", err)
	case password == "":
		return "", Usagef("the password is empty")
	case len(text) > maxPasswordBytes || strings.ContainsAny(password, "\r\n\x00"):
		return "", Usagef("want the password as one line of at most %d KiB", maxPasswordBytes>>10)
	default:
		return password, nil
	}
}

func askPassword(terminal *os.File, prompts io.Writer) (password string, err error) {
	before, err := term.MakeRaw(int(terminal.Fd()))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, term.Restore(int(terminal.Fd()), before)) }()
	t := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{terminal, prompts}, "")
	if password, err = t.ReadPassword("New password: "); err != nil || password == "" {
		return "", Usagef("no password was given")
	}
	if again, err := t.ReadPassword("Again: "); err != nil || again != password {
		return "", Usagef("the passwords differ")
	}
	return password, nil
}
