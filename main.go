// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/app/bytesize"
	"github.com/millrace/millrace/internal/app/gctune"
	"github.com/millrace/millrace/internal/app/malloc"
	"github.com/millrace/millrace/internal/app/version"
	"github.com/millrace/millrace/processor"
)

// closeBound is how long a program that is told to end takes at most to do so.
const closeBound = 30 * time.Second

// Main runs t as a program: it reads the flags below, runs until SIGINT or SIGTERM,
// closes gracefully, and exits the process with 1 after a failure, which it prints. Any
// argument that belongs to no flag is refused, unless the program has parsed its flags
// itself. -h lists all flags; the most used are
//
//	--brokers HOST:PORT,...  run on a Kafka cluster; without it the bundled broker runs in the process
//	--data DIR               the folder of logs and stores (millrace-data)
//	--listen HOST:PORT       where the bundled broker listens (127.0.0.1:9092)
//	--metrics HOST:PORT      serve /metrics, /healthz and /readyz
//	--http HOST:PORT         let the other instances ask for rows of tables, see package query
//	--describe[=FORMAT]      print the topology as text, mermaid, dot or json, and end
//	--memory-limit SIZE      memory of state and records in hand, as 512M or 2G (512M); Go's heap is
//	                         bounded by it too, unless GOMEMLIMIT says otherwise
//
// Each flag has a variable in the environment, such as MILLRACE_BROKERS, which counts
// where the flag is not given. A flag that the program has defined itself stays the
// program's, and the variable still works. A program whose topology follows from flags of
// its own calls [ParseFlags] first.
//
// Unless GOGC is set, Go's collector runs as with GOGC=400 while the heap is small or full of
// pointers, and lets less garbage gather beside large state that has none. A call of debug.SetGCPercent or
// debug.SetMemoryLimit while Main runs ends its care for that setting.
//
// With cgo on glibc, Main also has malloc return freed memory to the system, so that the stores keep to the memory limit.
func Main(t *processor.Topology) { MainWith(t, Config{}) }

// MainWith is [Main] with settings that have no flag, such as policies for records that
// fail, and with defaults for those that have one.
func MainWith(t *processor.Topology, cfg Config) {
	s := settings{Config: cfg}
	name := t.ApplicationID()
	heard := parsed
	if heard == nil {
		alone := !flag.Parsed()
		heard = s.parse(name) // also after the program's own parse, which has not known these flags
		if err := checkNoArgs(flag.Args()); alone && err != nil {
			exit(name, err, 2)
		}
	}
	if err := s.obey(heard); err != nil {
		exit(name, err, 2)
	}
	switch {
	case s.version:
		fmt.Fprintln(os.Stdout, name, version.Line()) //nolint:errcheck // nobody to tell
		return
	case s.describe != "":
		if err := describe(os.Stdout, t, string(s.describe)); err != nil {
			exit(name, err, 1)
		}
		return
	}
	defer gctune.Limit(processor.HeapLimit(s.Engine.MemoryLimit))()
	defer gctune.Tune()()
	defer malloc.Tune()()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := Run(ctx, t, s.Config)
	stop()
	if err != nil {
		exit(name, err, 1)
	}
}

// parsed is what ParseFlags has read.
var parsed said

// ParseFlags is flag.Parse for a program that needs flags of its own before it has its
// topology: those of [Main] are read with them. Arguments behind the flags are the
// program's, in flag.Args.
func ParseFlags() {
	parsed = new(settings).parse(filepath.Base(os.Args[0]))
}

// parse reads the environment and the flags.
func (s *settings) parse(name string) said {
	heard, err := s.hear(flag.CommandLine, os.Getenv)
	if err != nil {
		exit(name, err, 2)
	}
	if flag.CommandLine.ErrorHandling() != flag.ExitOnError { // the program wants to be told
		flag.Parse()
		return heard
	}
	switch err := readFlags(flag.CommandLine, os.Args[1:]); {
	case errors.Is(err, flag.ErrHelp):
		os.Exit(0)
	case err != nil:
		exit(name, err, 2)
	}
	return heard
}

// readFlags parses args. A mistake gives an error of one line: package flag would print
// all flags after it, and the cause would be gone from the screen.
func readFlags(fs *flag.FlagSet, args []string) error {
	usage, out := fs.Usage, fs.Output()
	if usage == nil {
		usage = flag.Usage
	}
	fs.Usage = func() {}
	fs.SetOutput(io.Discard)
	fs.Init(fs.Name(), flag.ContinueOnError)
	err := fs.Parse(args)
	fs.Init(fs.Name(), flag.ExitOnError)
	fs.SetOutput(out)
	fs.Usage = usage
	switch {
	case errors.Is(err, flag.ErrHelp):
		usage()
	case err != nil:
		err = fmt.Errorf("%w (-h lists the flags)", err)
	}
	return err
}

// exit ends the process after a failure.
func exit(name string, err error, code int) {
	fmt.Fprintln(os.Stderr, name+":", err)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		fmt.Fprintln(os.Stderr, "Another program uses that address, perhaps this one, started before: --listen and --metrics choose others.")
	case errors.Is(err, broker.ErrLocked), errors.Is(err, processor.ErrInUse):
		fmt.Fprintln(os.Stderr, "Another program uses that folder, perhaps this one, started before: --data chooses another.")
	}
	os.Exit(code)
}

// checkNoArgs refuses words that belong to no flag: package flag stops at the first, and
// all flags behind it would go unheeded.
func checkNoArgs(args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := ""
	if _, _, err := net.SplitHostPort(args[0]); err == nil {
		hint = fmt.Sprintf(": for a cluster say --brokers %s", args[0])
	}
	return fmt.Errorf("unexpected argument %q%s (-h lists the flags)", args[0], hint)
}

// size is a number of bytes as a flag: 1024, 512M, 2GiB.
type size int64

func (s *size) String() string { return strconv.FormatInt(int64(*s), 10) }

func (s *size) Set(text string) error {
	n, err := bytesize.Parse(text)
	if err != nil {
		return err
	}
	if n == 0 {
		return errors.New("the size must be above 0")
	}
	*s = size(n)
	return nil
}

// Run starts t and waits until ctx ends, which closes it gracefully within 30
// seconds, or until it fails.
func Run(ctx context.Context, t *processor.Topology, cfg Config) error {
	i, err := Start(ctx, t, cfg)
	if err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-i.App.Done(): // it has failed: Close tells with what
	}
	bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeBound)
	defer cancel()
	return i.Close(bound)
}
