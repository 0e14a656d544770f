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

// A loader gets the description that an argument stands for.
type loader struct {
	flags  *cli.Flags
	client *running.Client
}

var address = regexp.MustCompile(`^https?://|^[^/\\]*:\d+/?$`)

// load returns no error with the exit code 1, which says that something would be lost.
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

// binaries are the beginnings of executables: ELF, Windows, Mach-O and its universal form.
var binaries = []string{"\x7fELF", "MZ", "\xcf\xfa\xed\xfe", "\xca\xfe\xba\xbe"}

func fromFile(ctx context.Context, path string) (*processor.Description, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err) // the caller names the file
	}
	defer f.Close()
	in := bufio.NewReaderSize(f, 1<<20)
	head, _ := in.Peek(4) // reading tells the error again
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

// callsMain reports whether an executable has the function that knows --describe. Stripped ones have its name too.
func callsMain(in *bufio.Reader) bool {
	name := fmt.Appendf(nil, "millrace/millrace.%s", "Main") // also MainWith; in two parts, or this command would have it
	for {
		part, err := in.Peek(in.Size())
		if found := bytes.Contains(part, name); found || err != nil {
			return found
		}
		_, _ = in.Discard(len(part) - len(name)) // it is buffered
	}
}

func fromProgram(ctx context.Context, path string) (*processor.Description, error) {
	path, err := filepath.Abs(path) // not one of that name in $PATH
	if err != nil {
		return nil, err
	}
	out, said := &head{room: 65 << 20}, &head{room: 4 << 10}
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

// A head keeps the beginning of what is written to it.
type head struct {
	room int
	kept []byte
}

func (h *head) Write(p []byte) (int, error) {
	h.kept = append(h.kept, p[:min(len(p), h.room-len(h.kept))]...)
	return len(p), nil
}
