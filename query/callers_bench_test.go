// SPDX-License-Identifier: Apache-2.0

//go:build unix

package query_test

import (
	"context"
	"fmt"
	"net/http"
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

// BenchmarkManyCallers has 1000 callers ask one of three instances: for absent keys, or for what each has just written.
// It reports the processor time per query of the whole process.
func BenchmarkManyCallers(b *testing.B) {
	all := startThree(b)
	awaitShares(b.Context(), b, all)
	at := all[0]
	after := func(rows query.Rows[string, int64]) func(string) error {
		return func(key string) error {
			r, err := at.client.ProduceSync(b.Context(), &kgo.Record{Topic: clicks.Name(), Key: []byte(key), Value: []byte(key)}).First()
			if err == nil {
				_, _, err = rows.Get(b.Context(), key, query.After(r.Topic, r.Partition, r.Offset))
			}
			return err
		}
	}
	b.Run("absent", func(b *testing.B) {
		call(b, func(key string) error { _, _, err := at.users.Get(b.Context(), "no "+key); return err })
	})
	b.Run("after", func(b *testing.B) { call(b, after(at.users)) })
	b.Run("after, behind GroupBy", func(b *testing.B) { call(b, after(at.pages)) })
}

// BenchmarkManyCallersOfWindows is BenchmarkManyCallers for keys with a window in each of 600 minutes.
func BenchmarkManyCallersOfWindows(b *testing.B) {
	ctx := b.Context()
	at := startTimed(ctx, b, func(h http.Handler) http.Handler { return h })[0]
	var users []string
	for n := range 1000 {
		users = append(users, fmt.Sprint("key", n))
	}
	clickEachMinute(ctx, b, at, users, func(int) int { return 600 })
	b.Run("one window", func(b *testing.B) {
		call(b, func(key string) error { _, _, err := at.windows.Get(ctx, key, minute(300)); return err })
	})
	b.Run("absent", func(b *testing.B) {
		call(b, func(key string) error { _, _, err := at.windows.Get(ctx, "no "+key, minute(300)); return err })
	})
	b.Run("last ten", func(b *testing.B) {
		call(b, func(key string) (err error) {
			for _, err = range at.windows.Fetch(ctx, key, minute(591), time.Time{}) {
			}
			return err
		})
	})
}

func call(b *testing.B, ask func(key string) error) {
	const callers, each = 1000, 10
	began := processorTime(b)
	for b.Loop() {
		var calling sync.WaitGroup
		for n := range callers {
			calling.Go(func() {
				for range each {
					if err := ask(fmt.Sprint("key", n)); err != nil {
						b.Error(err)
					}
				}
			})
		}
		calling.Wait()
	}
	b.ReportMetric(float64(processorTime(b)-began)/float64(b.N*callers*each), "ns/query")
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
