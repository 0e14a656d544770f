// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/serde"
)

// BenchmarkGet looks one key up: in a store itself, in the instance that has it, and in another one.
func BenchmarkGet(b *testing.B) {
	b.Run("store", func(b *testing.B) {
		db, err := statestore.Memory().Open("s")
		if err != nil {
			b.Fatal(err)
		}
		base, err := db.Base("s")
		if err != nil {
			b.Fatal(err)
		}
		s := statestore.OpenKeyValue("s", serde.String, serde.Int64, base, statestore.Options{})
		if err := s.Put("a", 1, 1); err != nil {
			b.Fatal(err)
		}
		l, err := statestore.CoreOf(s).Seal()
		if err == nil {
			err = statestore.CoreOf(s).Commit(l, statestore.Header{})
		}
		if err != nil {
			b.Fatal(err)
		}
		view := s.Committed()
		for b.Loop() {
			if _, _, ok, err := view.Get("a"); !ok || err != nil {
				b.Fatal(ok, err)
			}
		}
	})
	all := startThree(b)
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	for _, at := range all { // no task moves any more
		for len(at.App.Progress().Tasks) != 4 {
			<-look.C
		}
	}
	partition, offset := all[0].put(b, clicks, "a", "p", 1)
	for i, at := range all {
		if _, ok, err := at.users.Get(b.Context(), "a", query.After("clicks", partition, offset)); !ok || err != nil {
			b.Fatal(ok, err)
		}
		if _, _, err := at.users.Get(b.Context(), "a", query.Here()); err != nil {
			continue
		}
		for name, at := range map[string]counter{"here": at, "elsewhere": all[(i+1)%len(all)]} {
			b.Run(name, func(b *testing.B) {
				for b.Loop() {
					if _, ok, err := at.users.Get(b.Context(), "a"); !ok || err != nil {
						b.Fatal(ok, err)
					}
				}
			})
			b.Run(name+" from many", func(b *testing.B) { getFromMany(b, at) })
			b.Run(name+" from many beside a job", func(b *testing.B) {
				defer all[0].feed(b)()
				getFromMany(b, at)
			})
		}
	}
}

func getFromMany(b *testing.B, at counter) {
	b.SetParallelism(16)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, ok, err := at.users.Get(b.Context(), "a"); !ok || err != nil {
				b.Error(ok, err)
				return
			}
		}
	})
}

// feed has 20,000 clicks come each second until it is stopped.
func (i *running) feed(b *testing.B) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	var feeding sync.WaitGroup
	feeding.Go(func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for n := 0; ctx.Err() == nil; <-tick.C {
			for range 200 {
				i.client.Produce(ctx, &kgo.Record{Topic: clicks.Name(), Key: fmt.Appendf(nil, "user%d", n%1000), Value: []byte("page")}, nil)
				n++
			}
		}
	})
	return func() {
		cancel()
		feeding.Wait()
	}
}

// BenchmarkAfter writes a record and asks for what it has done, with commits each 30 s otherwise.
func BenchmarkAfter(b *testing.B) {
	i := startCounter(b, millrace.Config{Partitions: 6, Engine: processor.Config{CommitInterval: 30 * time.Second}})
	for name, rows := range map[string]query.Rows[string, int64]{"direct": i.users, "behind GroupBy": i.pages} {
		b.Run(name, func(b *testing.B) {
			var times []time.Duration
			for b.Loop() {
				partition, offset := i.put(b, clicks, "a", "a", 1)
				began := time.Now()
				if _, ok, err := rows.Get(b.Context(), "a", query.After("clicks", partition, offset)); !ok || err != nil {
					b.Fatal(ok, err)
				}
				times = append(times, time.Since(began))
			}
			slices.Sort(times)
			b.ReportMetric(float64(times[len(times)/2].Microseconds())/1000, "ms-median")
			b.ReportMetric(float64(times[len(times)-1].Microseconds())/1000, "ms-most")
		})
	}
}
