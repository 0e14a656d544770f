// SPDX-License-Identifier: Apache-2.0

// Package app is Millrace's side of the groups nexmark and recovery. It has the same topologies and takes the
// same commands as benchmarks/peers/src/main/java/Peer.java.
//
// It reads one command per line, and responds to each with one line:
//
//	run APPLICATION   starts the topology, which writes the topic APPLICATION; "running" when all its tasks run
//	stop              closes it; "stopped"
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

	"github.com/millrace/millrace/benchmarks/internal/profile"
	"github.com/millrace/millrace/benchmarks/nexmark/queries"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/app/gctune"
	"github.com/millrace/millrace/internal/app/malloc"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/state/rocksdb"
	"github.com/millrace/millrace/topic"
)

// Run parses the flags, then executes commands until the input ends.
func Run(argv []string, commands io.Reader, out io.Writer) error {
	a := app{out: out}
	flags := flag.NewFlagSet("app", flag.ContinueOnError)
	brokers := flags.String("brokers", "", "the broker's address")
	flags.StringVar(&a.topology, "topology", "", "count, or the name of a NEXMark query")
	flags.StringVar(&a.input, "input", "", "the input topic of the count")
	flags.StringVar(&a.nexmark, "nexmark", "", "the `prefix` of NEXMark's input topics")
	flags.StringVar(&a.stores, "stores", "rocksdb", "rocksdb or pebble")
	flags.StringVar(&a.data, "data", "", "the directory of the stores")
	commit := flags.Int64("commit", 100, "the commit interval in ms")
	linger := flags.Int64("linger", 10, "the producer's linger in ms")
	flags.IntVar(&a.cfg.Workers, "workers", 2, "the number of workers")
	flags.StringVar(&a.http, "http", "", "serve queries at this `host:port`")
	once := flags.Bool("exactly-once", false, "commit in transactions")
	session := flags.Int64("session", 0, "the group's session timeout in ms; 0 for the default")
	flags.IntVar(&a.cfg.Standbys, "standbys", 0, "the number of standby replicas")
	flags.StringVar(&a.profile, "profile", "", "write the profiles of each run to `name`-APPLICATION.cpu and .mem")
	if err := flags.Parse(argv); err != nil {
		return err
	}
	a.cfg.Brokers = []string{*brokers}
	a.cfg.Queries.Address = a.http
	a.cfg.CommitInterval = time.Duration(*commit) * time.Millisecond
	a.cfg.SessionTimeout = time.Duration(*session) * time.Millisecond
	if a.cfg.Workers == runtime.GOMAXPROCS(0) {
		a.cfg.Workers = 0 // the default, which is the same number
	}
	if !*once {
		a.cfg.Guarantee = processor.AtLeastOnce
	}
	// franz-go compresses with Snappy by default; the other sides do not compress.
	a.cfg.Client = []kgo.Opt{kgo.ProducerLinger(time.Duration(*linger) * time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression())}
	a.cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	defer malloc.Tune()() // these three as in millrace.Main
	defer gctune.Tune()()
	defer gctune.Limit(processor.HeapLimit(a.cfg.MemoryLimit))()
	return a.serve(commands)
}

// An app runs one topology, again and again.
type app struct {
	topology, input, nexmark string
	stores, data             string
	profile                  string
	http                     string
	out                      io.Writer
	cfg                      processor.Config

	running     *processor.App
	stopQueries func() // stops the HTTP server
	backend     state.Backend
	end         func() error // ends the profile
}

func (a *app) serve(in io.Reader) error {
	for commands := bufio.NewScanner(in); commands.Scan(); {
		switch words := strings.Fields(commands.Text()); {
		case len(words) == 2 && words[0] == "run":
			if err := a.run(words[1]); err != nil {
				return err
			}
			fmt.Fprintln(a.out, "running")
		case len(words) == 1 && words[0] == "stop":
			if err := a.stop(); err != nil {
				return err
			}
			fmt.Fprintln(a.out, "stopped")
		default:
			return fmt.Errorf("unknown command %q", commands.Text())
		}
	}
	return nil
}

// build returns the topology of the application id.
func (a *app) build(id string) (*processor.Topology, error) {
	t := processor.NewTopology(id)
	if a.topology != "count" {
		return t, queries.Build(t, a.topology, a.nexmark, id)
	}
	kstream.From(t, topic.Of[string, []byte](a.input)).GroupByKey().Count("counts").To(topic.Of[string, int64](id))
	return t, nil
}

func (a *app) run(id string) error {
	t, err := a.build(id)
	if err != nil {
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
	a.end = func() error { return nil }
	if a.profile != "" {
		if a.end, err = profile.Start(a.profile + "-" + id); err != nil {
			return err
		}
	}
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
		return fmt.Errorf("serve queries: %w", err)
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
	if a.stores == "pebble" {
		return pebble.At(dir)
	}
	return rocksdb.At(dir)
}

func (a *app) stop() error {
	bound, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	a.stopQueries()
	return errors.Join(a.running.Close(bound), a.close())
}

// close ends the profile and closes the stores.
func (a *app) close() error { return errors.Join(a.end(), a.backend.Close()) }
