// SPDX-License-Identifier: Apache-2.0

package topology

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/topodiff"
)

// A loader loads a topology description from a file, a program or a running instance.
type loader struct {
	flags  *cli.Flags
	client *running.Client
}

var address = regexp.MustCompile(`^https?://|^[^/\\]*:\d+/?$`)

// load loads the description that arg names. Its errors never cause exit code 1, which "topology diff" reserves for an
// unsafe upgrade.
func (l loader) load(ctx context.Context, arg string) (d *processor.Description, err error) {
	bounded, cancel := context.WithTimeout(ctx, l.flags.Timeout)
	defer cancel()
	switch _, missing := os.Stat(arg); {
	case missing == nil || !address.MatchString(arg):
		d, err = fromFile(bounded, arg)
	case strings.Contains(arg, "@"):
		return nil, cli.Usagef("an address takes no user or password: --http-token gives the token")
	default:
		d, err = l.fromInstance(bounded, arg)
	}
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err == nil || errors.Is(err, cli.ErrUnreachable):
		return d, err
	}
	return nil, cli.Usagef("%s: %s", arg, cli.Clean(err.Error()))
}

func (l loader) fromInstance(ctx context.Context, addr string) (*processor.Description, error) {
	body, err := l.client.OpenAt(ctx, addr, "/api/topology")
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return topodiff.Read(body)
}

// binaries are the magic numbers of executables: ELF, Windows, Mach-O and universal Mach-O.
var binaries = []string{"\x7fELF", "MZ", "\xcf\xfa\xed\xfe", "\xca\xfe\xba\xbe"}

func fromFile(ctx context.Context, path string) (*processor.Description, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err) // the caller names the file
	}
	defer f.Close()
	in := bufio.NewReaderSize(f, 1<<20)
	head, _ := in.Peek(4) // a later read reports the error again
	begins := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	switch {
	case begins("#!"):
	case !slices.ContainsFunc(binaries, begins):
		return topodiff.Read(in)
	case !callsMain(in):
		return nil, errors.New("the program does not call millrace.Main, so it might start processing instead of describing itself: give a file with the JSON of Topology.Describe")
	}
	return fromProgram(ctx, path)
}

// CheckProgram returns an error unless an executable is a script, or has the flags of millrace.Main.
func CheckProgram(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return errors.Unwrap(err) // the caller names the file
	}
	defer f.Close()
	in := bufio.NewReaderSize(f, 1<<20)
	if head, _ := in.Peek(2); string(head) != "#!" && !callsMain(in) {
		return errors.New("it is not a built program that calls millrace.Main, so it might ignore its flags and start processing")
	}
	return nil
}

// callsMain reports whether an executable contains millrace.Main, which implements --describe. Stripped executables
// still contain the name.
func callsMain(in *bufio.Reader) bool {
	// The name is built from two parts, so that the millrace command does not contain it. It also matches MainWith.
	name := fmt.Appendf(nil, "millrace/millrace.%s", "Main")
	for {
		part, err := in.Peek(in.Size())
		if found := bytes.Contains(part, name); found || err != nil {
			return found
		}
		_, _ = in.Discard(len(part) - len(name)) // cannot fail: the bytes are buffered
	}
}

func fromProgram(ctx context.Context, path string) (*processor.Description, error) {
	path, err := filepath.Abs(path) // avoids a lookup in $PATH
	if err != nil {
		return nil, err
	}
	out, said := &head{limit: 65 << 20}, &head{limit: 4 << 10}
	cmd := exec.CommandContext(ctx, path, "--describe=json")
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = out, said, time.Second
	switch err := cmd.Run(); {
	case ctx.Err() != nil:
		return nil, errors.New("run with --describe=json: the program did not exit within --timeout")
	case err != nil:
		return nil, fmt.Errorf("run with --describe=json: %w: %s", err, bytes.TrimSpace(said.kept))
	}
	return topodiff.Read(bytes.NewReader(out.kept))
}

// A head is a writer that keeps only the first limit bytes.
type head struct {
	limit int
	kept  []byte
}

func (h *head) Write(p []byte) (int, error) {
	h.kept = append(h.kept, p[:min(len(p), h.limit-len(h.kept))]...)
	return len(p), nil
}
