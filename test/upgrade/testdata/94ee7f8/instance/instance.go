// SPDX-License-Identifier: Apache-2.0

// Package instance is a program that runs as several instances, some built from the
// release's source and some from today's.
package instance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// The topics. Each partition of Visits has one key.
var (
	Visits  = topic.Of[string, string]("visits")
	Results = topic.Of[string, string]("results")
)

const (
	// App is the application id.
	App = "moving"
	// Minute is the length of its windows in ms.
	Minute = 60_000
)

// Topology counts visits: in all, in each minute, and in sessions.
func Topology() *processor.Topology {
	t := processor.NewTopology(App)
	visits := kstream.From(t, Visits).GroupByKey()
	kstream.FromTable(visits.Count("all")).
		MapValues(func(n opt.V[int64]) string { return fmt.Sprint("all ", n) }).To(Results)
	kstream.FromTable(visits.Windowed(window.Tumbling(time.Minute)).Count("minutes", ktable.Retention(24*time.Hour))).
		Map(func(k window.Key[string], n opt.V[int64]) (string, string) {
			return k.Key, fmt.Sprintf("minute %d: %v", k.Start/Minute, n)
		}).To(Results)
	kstream.FromTable(visits.Sessions(window.Session(20*time.Second)).Emit(window.OnClose).Count("sessions", ktable.Retention(24*time.Hour))).
		Map(func(k window.SessionKey[string], n opt.V[int64]) (string, string) {
			return k.Key, fmt.Sprintf("session in minute %d: %v", k.Start/Minute, n)
		}).To(Results)
	return t
}

// Main runs an instance until its standard input ends. Arguments are the address of a
// broker and the instance's name.
func Main() {
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(addr, name string) error {
	ctx := context.Background()
	app, err := processor.Start(ctx, Topology(), processor.Config{
		Brokers: []string{addr}, InstanceID: name, CommitInterval: 100 * time.Millisecond,
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, os.Stdin)
		ended <- err
	}()
	select {
	case err = <-ended:
	case <-app.Done():
	}
	bound, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return errors.Join(err, app.Close(bound))
}
