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

// closeBound is the time limit of a graceful shutdown.
const closeBound = 30 * time.Second

// Main runs t as a program. It parses the flags, runs until SIGINT or SIGTERM, and shuts down gracefully. After a
// failure it prints the error and exits with status 1. It rejects positional arguments, unless the program has parsed
// the flags itself. -h lists all flags; the most common are:
//
//	--brokers HOST:PORT,...  run on a Kafka cluster (default: the bundled broker, in this process)
//	--data DIR               the directory of logs and stores (default: millrace-data)
//	--listen HOST:PORT       the address of the bundled broker (default: 127.0.0.1:9092)
//	--metrics HOST:PORT      serve /metrics, /healthz and /readyz
//	--http HOST:PORT         the address of the console and of queries (default: 127.0.0.1:8092)
//	--describe[=FORMAT]      print the topology as text, mermaid, dot or json, and exit
//	--until-end, --until T   read the inputs to their present end, or to an event time, and exit
//	--finish                 also close all windows before the exit
//	--input TOPIC=PATH       run over files instead of topics; see also --output
//	--trial                  compare this version's results with those of the deployed one
//	--memory-limit SIZE      memory for state and buffered records, such as 2G (default: 512M);
//	                         it also bounds the Go heap, unless GOMEMLIMIT is set
//
// Each flag has an environment variable, such as MILLRACE_BROKERS, which applies if the flag is not given. If the
// program defines a flag of the same name, Millrace ignores that flag but still reads the variable. A program whose
// topology depends on its own flags calls [ParseFlags] first.
//
// Unless GOGC is set, Main tunes the garbage collector. It uses GOGC=400 while the heap is small or full of pointers,
// and a lower value if the heap holds much state without pointers. If the program calls debug.SetGCPercent or
// debug.SetMemoryLimit, Main stops managing that setting.
//
// With cgo on glibc, Main also makes malloc return freed memory to the system, so that the stores stay within the
// memory limit.
func Main(t *processor.Topology) { MainWith(t, Config{}) }

// MainWith is [Main] with a Config. Use it for settings that have no flag, such as error policies, to change the
// defaults of flags, and to get the running instance with Config.OnStart.
func MainWith(t *processor.Topology, cfg Config) {
	s := settings{Config: cfg}
	name := t.ApplicationID()
	values := parsed
	if values == nil {
		alone := !flag.Parsed()
		// Parse again even if the program has called flag.Parse: Millrace's flags were not defined at that time.
		values = s.parse(name)
		if err := checkNoArgs(flag.Args()); alone && err != nil {
			exit(name, err, 2)
		}
	}
	if err := s.applyFlags(values); err != nil {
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
	err := s.run(ctx, t)
	stop()
	if err != nil {
		exit(name, err, exitStatus(err))
	}
}

// run runs t in the mode that the flags select.
func (s *settings) run(ctx context.Context, t *processor.Topology) error {
	switch end, bounded := s.end.get(); {
	case s.trial.wanted():
		return s.runTrial(ctx, t)
	case s.files.wanted():
		return s.runFiles(ctx, t)
	case bounded:
		return s.runToEnd(ctx, t, s.Config, end)
	}
	return Run(ctx, t, s.Config)
}

// parsed holds the values that ParseFlags has read.
var parsed flagValues

// ParseFlags replaces flag.Parse in a program that needs its own flags to build its topology. It also parses the flags
// of [Main]. Positional arguments are left in flag.Args.
func ParseFlags() {
	parsed = new(settings).parse(filepath.Base(os.Args[0]))
}

// parse reads the environment and the flags.
func (s *settings) parse(name string) flagValues {
	values, err := s.recordFlags(flag.CommandLine, os.Getenv)
	if err != nil {
		exit(name, err, 2)
	}
	if flag.CommandLine.ErrorHandling() != flag.ExitOnError { // the program handles flag errors itself
		flag.Parse()
		return values
	}
	switch err := readFlags(flag.CommandLine, os.Args[1:]); {
	case errors.Is(err, flag.ErrHelp):
		os.Exit(0)
	case err != nil:
		exit(name, err, 2)
	}
	return values
}

// readFlags parses args and returns a one-line error for a mistake. Package flag would print the whole usage, which
// scrolls the cause off the screen.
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
		fmt.Fprintln(os.Stderr, "Another process uses that address, perhaps an earlier run of this program. Choose another with --listen, --metrics or --http.")
	case errors.Is(err, broker.ErrLocked), errors.Is(err, processor.ErrInUse):
		fmt.Fprintln(os.Stderr, "Another process uses that directory, perhaps an earlier run of this program. Choose another with --data.")
	}
	os.Exit(code)
}

// checkNoArgs rejects positional arguments. Package flag stops at the first one, and would silently ignore all flags
// after it.
func checkNoArgs(args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := ""
	if _, _, err := net.SplitHostPort(args[0]); err == nil {
		hint = fmt.Sprintf(": to run on a cluster, use --brokers %s", args[0])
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

// Run starts t and blocks until it fails or ctx ends. It then shuts down gracefully within 30 seconds. With
// cfg.Engine.End, it is [RunToEnd].
func Run(ctx context.Context, t *processor.Topology, cfg Config) error {
	if end := cfg.Engine.End; end != nil {
		_, err := RunToEnd(ctx, t, cfg, *end)
		return err
	}
	i, err := Start(ctx, t, cfg)
	if err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-i.App.Done(): // it has failed, and Close returns the error
	}
	bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeBound)
	defer cancel()
	return i.Close(bound)
}
