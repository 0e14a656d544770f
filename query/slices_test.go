// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/window"
)

// startHopping counts clicks in windows of 20 s by a second. On close, they are kept in slices.
func startHopping(t *testing.T, emit window.EmitMode, cfg millrace.Config) (*running, query.WindowRows[string, int64]) {
	t.Helper()
	return startHoppingBy(t, time.Second, emit, cfg)
}

func startHoppingBy(t *testing.T, advance time.Duration, emit window.EmitMode, cfg millrace.Config) (*running, query.WindowRows[string, int64]) {
	t.Helper()
	top := processor.NewTopology("hopping")
	counts := kstream.From(top, clicks).GroupByKey().Windowed(window.Hopping(20*time.Second, advance)).Emit(emit).Count("counts", ktable.Retention(time.Hour))
	i := start(t, top, cfg)
	return i, query.Windows(i.App, counts)
}

func TestAWatchOfSlicesYieldsWindows(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	first, counts := startHopping(t, window.OnClose, millrace.Config{Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0", Partitions: 4})
	second, _ := startHopping(t, window.OnClose, millrace.Config{Brokers: []string{first.BrokerAddr()}, HTTP: "127.0.0.1:0"})
	awaitTasks(ctx, t, 2, first.App, second.App)
	const from, to = 90_000, 103_000
	want, got := map[window.Key[string]]int64{}, map[window.Key[string]]int64{}
	clickAll := func(at int64) (after []query.Option) {
		for n := range 8 {
			user := fmt.Sprint("user", n)
			partition, offset := first.put(t, clicks, user, "p", at)
			after = append(after, query.After("clicks", partition, offset))
			for start := max(at-19_000, from); start <= min(at, to); start += 1000 {
				want[window.Key[string]{Key: user, Start: start, End: start + 20_000}]++
			}
		}
		return after
	}
	for c, err := range counts.Watch(ctx, opt.None[string](), opt.None[string](), time.UnixMilli(from), time.UnixMilli(to), clickAll(100_000)...) {
		if err != nil {
			t.Fatalf("%v (-want +got):\n%s", err, cmp.Diff(want, got))
		}
		if len(got) == 0 {
			clickAll(101_000)
			clickAll(115_000)
		}
		if c.Value < got[c.Key] || c.Value > want[c.Key] || c.Deleted {
			t.Fatalf("got %+v after %d, want up to %d", c, got[c.Key], want[c.Key])
		}
		if got[c.Key] = c.Value; maps.Equal(got, want) {
			break
		}
	}
	for k, n := range want {
		if got, ok, err := counts.Get(ctx, k.Key, time.UnixMilli(k.Start)); got != n || !ok || err != nil {
			t.Fatalf("Get(%v) = %d, %v, %v, want %d", k, got, ok, err, n)
		}
	}
}

func TestAWatchOfSlidingWindowsYieldsOnlyWindowsThatExist(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	const size, begin, records = 1000, 100_000, 150
	top := processor.NewTopology("sliding")
	table := kstream.From(top, clicks).GroupByKey().Windowed(window.Sliding(size * time.Millisecond)).Emit(window.OnClose).Count("counts")
	i := start(t, top, millrace.Config{Partitions: 1})
	counts, want, got := query.Windows(i.App, table), map[int64]int64{}, map[int64]int64{}
	for n := range int64(records) {
		for of := range int64(records) {
			for _, start := range []int64{begin + 10*of - size, begin + 10*of + 1} {
				if at := begin + 10*n; start <= at && at <= start+size {
					want[start]++
				}
			}
		}
	}
	partition, offset := i.put(t, clicks, "user", "p", begin)
	for c, err := range counts.Watch(ctx, opt.None[string](), opt.None[string](), time.UnixMilli(0), time.UnixMilli(2*begin), query.After("clicks", partition, offset)) {
		if err != nil {
			t.Fatalf("%v (-want +got):\n%s", err, cmp.Diff(want, got))
		}
		for n := int64(1); len(got) == 0 && n < records; n++ {
			i.put(t, clicks, "user", "p", begin+10*n)
		}
		if c.Value < got[c.Key.Start] || c.Value > want[c.Key.Start] || c.Deleted {
			t.Fatalf("got %+v after %d, want up to %d", c, got[c.Key.Start], want[c.Key.Start])
		}
		if got[c.Key.Start] = c.Value; maps.Equal(got, want) {
			break
		}
	}
	for at, n := range map[int64]int64{begin + 1: want[begin+1], begin + 2: 0} {
		if got, ok, err := counts.Get(ctx, "user", time.UnixMilli(at)); got != n || ok != (n > 0) || err != nil {
			t.Errorf("Get(%d) = %d, %v, %v, want %d", at, got, ok, err, n)
		}
	}
}

func TestAStoreTakesSlicesAndThenRejectsAProgramThatWouldMisreadThem(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cfg := millrace.Config{Data: t.TempDir(), Partitions: 1}
	for n, emit := range []window.EmitMode{window.OnUpdate, window.OnClose} {
		i, counts := startHopping(t, emit, cfg)
		partition, offset := i.put(t, clicks, "user", "p", 100_000)
		if got, _, err := counts.Get(ctx, "user", time.UnixMilli(95_000), query.After("clicks", partition, offset)); got != int64(n+1) || err != nil {
			t.Fatalf("Get = %d, %v, want %d", got, err, n+1)
		}
		i.stop()
	}
	for _, cfg.Engine.OnStoreChange = range []processor.OnStoreChange{processor.RefuseStore, processor.RebuildStore} {
		for emit, advance := range map[window.EmitMode]time.Duration{window.OnUpdate: time.Second, window.OnClose: time.Second / 2} {
			i, _ := startHoppingBy(t, advance, emit, cfg)
			select {
			case <-i.App.Done():
			case <-ctx.Done():
			}
			if _, ok := errors.AsType[*processor.StoreChangedError](i.App.Err()); !ok {
				t.Errorf("with %v, %v and an advance of %v, the application ends with %v", cfg.Engine.OnStoreChange, emit, advance, i.App.Err())
			}
			i.stop()
		}
	}
}
