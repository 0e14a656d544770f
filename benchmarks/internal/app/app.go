// SPDX-License-Identifier: Apache-2.0

// Package app is Millrace's side of the benchmarks. It has the same topologies and takes the same commands as
// benchmarks/peers/src/main/java/Peer.java.
//
// It reads one command per line, and responds to each with one line:
//
//	run APPLICATION OUTPUT   starts the topology; "running" when all its tasks run
//	stop                     closes it; "stopped"
//
// With -broker it runs and uses a broker in its own process. Its first line of output is then "listening on ADDRESS",
// so that the harness can fill and read topics.
package app

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/app/gctune"
	"github.com/millrace/millrace/internal/app/malloc"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/state/rocksdb"
)

// Queries adds a query of NEXMark to a topology.
type Queries func(t *processor.Topology, name, prefix, output string) error

// Run parses the flags, then executes commands until the input ends. queries may be nil.
func Run(argv []string, commands io.Reader, out io.Writer, queries Queries) error {
	a := app{out: out, queries: queries}
	flags := flag.NewFlagSet("app", flag.ContinueOnError)
	brokers := flags.String("brokers", "", "addresses of the cluster")
	flags.StringVar(&a.topology, "topology", "", "which topology")
	flags.StringVar(&a.input, "input", "", "the input topic")
	flags.StringVar(&a.table, "table", "", "the topic of the other side of a join")
	flags.StringVar(&a.nexmark, "nexmark", "", "the `prefix` of the input topics of a query of NEXMark")
	flags.IntVar(&a.size, "size", 1, "the steps of the topology steps; the window of open-windows and suppress, in ms; of moving, in records")
	flags.BoolVar(&a.folded, "folded", false, "send results on once a commit, not with every update")
	flags.StringVar(&a.stores, "stores", "memory", "memory, rocksdb or pebble")
	flags.StringVar(&a.data, "data", "", "the folder of the stores")
	flags.DurationVar(&a.cfg.CommitInterval, "commit", 100*time.Millisecond, "the commit interval")
	flags.DurationVar(&a.linger, "linger", 10*time.Millisecond, "the producer's linger")
	flags.IntVar(&a.cfg.Workers, "workers", 2, "workers")
	flags.Int64Var(&a.cfg.MemoryLimit, "memory", 0, "bytes that the state may take; 0: the default")
	flags.StringVar(&a.http, "http", "", "answer queries at this `host:port`")
	once := flags.Bool("exactly-once", false, "commit in transactions")
	session := flags.Int64("session", 0, "the group's session time-out in ms; 0: the default")
	flags.IntVar(&a.cfg.Standbys, "standbys", 0, "copies of each state on other instances")
	dir := flags.String("broker", "", "run a broker in this process, with its logs in this `folder`")
	flags.StringVar(&a.profile, "profile", "", "the beginning of the `names` of profiles: of each run NAME-APPLICATION.cpu and .mem")
	if err := flags.Parse(argv); err != nil {
		return err
	}
	a.cfg.Brokers = strings.Split(*brokers, ",")
	a.cfg.Queries.Address = a.http
	a.cfg.SessionTimeout = time.Duration(*session) * time.Millisecond
	if a.cfg.Workers == runtime.GOMAXPROCS(0) {
		a.cfg.Workers = 0 // the default, which is the same number
	}
	if !*once {
		a.cfg.Guarantee = processor.AtLeastOnce
	}
	// franz-go compresses with Snappy by default; the other sides do not compress.
	a.cfg.Client = []kgo.Opt{kgo.ProducerLinger(a.linger), kgo.ProducerBatchCompression(kgo.NoCompression())}
	a.cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	defer malloc.Tune()() // these three as in millrace.Main
	defer gctune.Tune()()
	defer gctune.Limit(processor.HeapLimit(a.cfg.MemoryLimit))()
	err := a.startBroker(*dir)
	if err == nil {
		err = a.serve(commands)
	}
	if a.embedded != nil {
		err = errors.Join(err, a.embedded.Close())
	}
	return err
}

// startBroker runs a broker in this process and points the application at it. It does nothing if dir is "".
func (a *app) startBroker(dir string) error {
	if dir == "" {
		return nil
	}
	b, err := broker.Open(context.Background(), broker.Config{
		Dir: dir, Listen: "127.0.0.1:0", Logger: a.cfg.Logger, Flush: broker.FlushPolicy{Mode: broker.FlushOS}, // as Kafka's default
	})
	if err != nil {
		return fmt.Errorf("start a broker: %w", err)
	}
	a.embedded = b
	a.cfg.Brokers, a.cfg.Dial = b.Bootstrap(), b.Dial
	fmt.Fprintln(a.out, "listening on", b.Addr())
	return nil
}

// An app runs one topology, again and again.
type app struct {
	topology, input, table string
	queries                Queries
	nexmark                string
	size                   int
	folded                 bool
	stores, data           string
	profile                string
	http                   string
	linger                 time.Duration
	out                    io.Writer
	cfg                    processor.Config
	embedded               *broker.Broker // nil if the broker is elsewhere

	running     *processor.App
	stopQueries func() // stops the HTTP server
	backend     state.Backend
	end         func() error // ends the profile
}

func (a *app) serve(in io.Reader) error {
	for commands := bufio.NewScanner(in); commands.Scan(); {
		switch words := strings.Fields(commands.Text()); {
		case len(words) == 3 && words[0] == "run":
			if err := a.run(words[1], words[2]); err != nil {
				return err
			}
			fmt.Fprintln(a.out, "running")
		case len(words) == 1 && words[0] == "stop":
			if err := a.stop(); err != nil {
				return err
			}
			fmt.Fprintln(a.out, "stopped")
		default:
			return fmt.Errorf("order %q is not understood", commands.Text())
		}
	}
	return nil
}

func (a *app) run(id, output string) error {
	t := processor.NewTopology(id)
	if err := a.build(t, output); err != nil {
		return err
	}
	a.backend = a.store(filepath.Join(a.data, id))
	a.cfg.Stores = a.backend
	running := make(chan struct{})
	a.cfg.Listener = func(s processor.State) {
		if s == processor.Running && running != nil {
			close(running)
			running = nil
		}
	}
	wait := running
	end, err := profile(a.profile, id)
	if err != nil {
		return err
	}
	a.end = end
	started, err := processor.Start(context.Background(), t, a.cfg)
	if err != nil {
		return errors.Join(fmt.Errorf("start %s: %w", id, err), a.close())
	}
	a.running = started
	if err := a.serveQueries(); err != nil {
		return err
	}
	select {
	case <-wait:
		return nil
	case <-started.Done():
		return fmt.Errorf("run %s: %w", id, started.Err())
	}
}

// serveQueries serves the JSON API if -http is set.
func (a *app) serveQueries() error {
	a.stopQueries = func() {}
	if a.http == "" {
		return nil
	}
	c, err := console.New(a.running)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", a.http)
	if err != nil {
		return fmt.Errorf("answer queries: %w", err)
	}
	server, ended := &http.Server{Handler: c, ReadHeaderTimeout: time.Minute}, make(chan struct{})
	go func() {
		defer close(ended)
		_ = server.Serve(l) // until it is closed
	}()
	a.stopQueries = func() {
		_ = server.Close()
		<-ended
		c.Close()
	}
	return nil
}

func (a *app) store(dir string) state.Backend {
	switch a.stores {
	case "rocksdb":
		return rocksdb.At(dir)
	case "pebble":
		return pebble.At(dir)
	default:
		return state.Memory()
	}
}

func (a *app) stop() error {
	bound, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	a.stopQueries()
	return errors.Join(a.running.Close(bound), a.close())
}

// close ends the profile and closes the stores.
func (a *app) close() error { return errors.Join(a.end(), a.backend.Close()) }
