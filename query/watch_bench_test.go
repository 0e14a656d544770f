// SPDX-License-Identifier: Apache-2.0

//go:build unix

package query_test

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/query"
)

// BenchmarkWatch changes each of 10,000 rows per round, while some watches follow one row each, or all rows. It reports
// the processor time per change of producer, broker, application and watches together, and that of opening a watch.
func BenchmarkWatch(b *testing.B) {
	for _, n := range []int{1, 10, 100, 1000} {
		b.Run(fmt.Sprint(n, " of a row"), func(b *testing.B) { watchRounds(b, n, false) })
	}
	for _, n := range []int{1, 10, 100} {
		b.Run(fmt.Sprint(n, " of all rows"), func(b *testing.B) { watchRounds(b, n, true) })
	}
}

func watchRounds(b *testing.B, watches int, whole bool) {
	const rows = 10_000
	at := startCounter(b, millrace.Config{})
	user := func(n int) string { return fmt.Sprint("user", n) }
	if _, _, err := at.users.Get(b.Context(), user(0)); err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(b.Context())
	var watching, round sync.WaitGroup
	defer watching.Wait()
	defer stop()
	began := processorTime(b)
	round.Add(watches)
	for n := range watches {
		key, perRound := opt.Some(user(n)), 1
		if whole {
			key, perRound = opt.None[string](), rows
		}
		watching.Go(func() {
			seen := 0
			for _, err := range at.users.Watch(ctx, key, key, query.CaughtUp(round.Done)) {
				if seen++; err == nil && seen%perRound == 0 {
					round.Done()
				}
			}
		})
	}
	change := func() {
		round.Add(watches)
		for n := range rows {
			at.client.Produce(ctx, &kgo.Record{Topic: clicks.Name(), Key: []byte(user(n)), Value: []byte("p")}, nil)
		}
		round.Wait()
	}
	round.Wait()
	opening := processorTime(b) - began
	change()
	began = processorTime(b)
	for b.Loop() {
		change()
	}
	b.ReportMetric(float64(processorTime(b)-began)/float64(b.N*rows), "ns/change")
	b.ReportMetric(float64(opening.Microseconds())/float64(watches), "µs/opening")
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
