// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/app"
	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/broker"
)

// TestMain lets the test binary act as the program bench-app, if it is called by that name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "bench-app" {
		os.Exit(m.Run())
	}
	if err := app.Run(os.Args[1:], os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "app:", err)
		os.Exit(1)
	}
}

// smoke returns a bench that needs no Java: its only side is Millrace, on a broker in this process.
func smoke(t *testing.T) *bench {
	t.Helper()
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		t.Skip("no /proc: benchmarks run on Linux")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	b := &bench{
		bin: t.TempDir(), dir: t.TempDir(), scale: 0.001, warm: 1, limit: time.Hour, backend: "pebble",
		sides: "bundled", begin: time.Now(), quick: true,
	}
	if err := os.Symlink(self, filepath.Join(b.bin, "bench-app")); err != nil {
		t.Fatal(err)
	}
	logs, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := logs.Close(); err != nil {
			t.Error(err)
		}
	})
	b.nodes = map[string]*rig.Broker{rig.Bundled: {Addr: logs.Addr(), PID: os.Getpid()}}
	return b
}

var bundled = rig.Sides([]string{"bundled"}, false)

func TestNexmarkWaitsForRepartitionTopicsAndContinuesAfterAWrongOutput(t *testing.T) {
	b := smoke(t)
	if _, err := nexmarkWorkloads(b.scale, []string{"q10"}); err == nil {
		t.Error("an unknown query is accepted")
	}
	workloads, err := nexmarkWorkloads(b.scale, []string{"q0", "q4", "foreign-key-join"})
	if err != nil {
		t.Fatal(err)
	}
	workloads[0].topology = "q1"
	rows, err := b.measureQueries(t.Context(), workloads, bundled)
	if len(rows) != 2 || err == nil || !strings.Contains(err.Error(), "the output is wrong") {
		t.Fatalf("%d rows and the error %v, want two rows and a wrong output", len(rows), err)
	}
	if x := rows[0]; x.engine <= 0 || x.written == 0 || x.peak < 1<<20 {
		t.Errorf("nothing was measured: %+v", x)
	}
}

func TestRecoveryIsMeasuredFromTheKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const every, outage = 100 * time.Millisecond, 6 * time.Second
		ctx, cancel := context.WithCancel(t.Context())
		results, begin := newCountChecker(), time.Now()
		due := func(at time.Time) int { return int(at.Sub(begin) / every) }
		killed := make(chan struct{}, 1)
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; time.Sleep(every) {
				select {
				case <-killed:
					time.Sleep(outage)
				default:
				}
				for ; n < due(time.Now()); n++ {
					r := &kgo.Record{Value: binary.BigEndian.AppendUint64(nil, uint64(n+1))}
					results.add(kgo.Fetches{{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{{Records: []*kgo.Record{r}}}}}}})
				}
			}
		})
		took, silent, err := results.measureKill(ctx, func() error { killed <- struct{}{}; return nil }, steady, due)
		if err != nil || silent != outage+every || (took-outage).Abs() > every+pollInterval {
			t.Errorf("after an outage of %v: late for %v, silent for %v, error %v", outage, took, silent, err)
		}
	})
}

func TestRecoveryFromAKillCountsEachRecordOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the end of a session")
	}
	b := smoke(t)
	x, err := b.recovery(t.Context(), workload{topology: "count", exactlyOnce: true, session: recoverySession}, bundled[0])
	if err != nil || x.silent <= 0 || x.took <= 0 {
		t.Errorf("recovery() = %+v, %v", x, err)
	}
}
