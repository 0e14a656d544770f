// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A timed is an instance that counts clicks by user in windows of a minute, and in sessions.
type timed struct {
	*running
	windows  query.WindowRows[string, int64]
	sessions query.SessionRows[string, int64]
}

// startTimed starts three instances. They ask each other through what between makes of their handlers.
func startTimed(ctx context.Context, t testing.TB, between func(http.Handler) http.Handler) (all []timed) {
	t.Helper()
	cfg := millrace.Config{Listen: "127.0.0.1:0", Partitions: 6, Data: t.TempDir()}
	for range 3 {
		top := processor.NewTopology("timed")
		grouped := kstream.From(top, clicks, kstream.PartitionedBy(topic.Custom)).GroupByKey()
		windows := grouped.Windowed(window.Tumbling(time.Minute).Grace(48 * time.Hour)).Count("windows")
		sessions := grouped.Sessions(window.Session(time.Second).Grace(48*time.Hour)).Count("sessions", ktable.Retention(72*time.Hour))
		server := httptest.NewUnstartedServer(nil)
		t.Cleanup(server.Close)
		cfg.Engine.Queries = processor.Queries{Address: server.Listener.Addr().String()}
		i := start(t, top, cfg)
		server.Config.Handler = between(query.Handler(i.App))
		server.Start()
		all = append(all, timed{i, query.Windows(i.App, windows), query.Sessions(i.App, sessions)})
		cfg = millrace.Config{Brokers: []string{all[0].BrokerAddr()}, Data: t.TempDir()}
	}
	awaitTasks(ctx, t, 2, all[0].App, all[1].App, all[2].App)
	return all
}

// clickEachMinute writes a click of each user in so many minutes from the first on, and waits until they are committed.
// The users take turns in the partitions, whatever their hash.
func clickEachMinute(ctx context.Context, t testing.TB, at timed, users []string, minutes func(user int) int) {
	t.Helper()
	client, err := at.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var records []*kgo.Record
	for n, user := range users {
		for m := range minutes(n) {
			records = append(records, &kgo.Record{Topic: clicks.Name(), Partition: int32(n % 6), Key: []byte(user), Value: []byte("p"), Timestamp: minute(m + 1)})
		}
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var written []query.Option
	for _, r := range records {
		written = append(written, query.After(r.Topic, r.Partition, r.Offset))
	}
	for _, err := range at.windows.All(ctx, written...) {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func minute(n int) time.Time { return time.Unix(int64(n)*60, 0) }

// minutesOf returns the minutes of some rows' timestamps.
func minutesOf[K any](t *testing.T, rows iter.Seq2[query.Row[K, int64], error]) (minutes []int) {
	for row, err := range rows {
		if err != nil || row.Value != 1 {
			t.Errorf("%.100v, %.200v", row, err)
		}
		minutes = append(minutes, int(row.Timestamp/60_000))
	}
	return minutes
}

// Some keys have more rows than a shared answer takes, some are long, and one is empty. An older version does not know
// shared scans.
func TestManyCallersGetTheWindowsAndSessionsOfTheirKeys(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var older atomic.Bool
	var alone atomic.Int64
	all := startTimed(ctx, t, func(h http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if !bytes.Contains(body, []byte(`"Scans"`)) {
				alone.Add(1)
			} else if older.Load() {
				body = bytes.Replace(body, []byte(`"Scans"`), []byte(`"Unknown"`), 1)
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
			h.ServeHTTP(w, r)
		})
	})
	const long, ordinary = 6, 12 // the first users that are so; those before have many windows
	users := []string{""}
	for n := 1; n < 60; n++ {
		if users = append(users, fmt.Sprint("user", n)); n >= long && n < ordinary {
			users[n] += strings.Repeat("k", 2000)
		}
	}
	minutes := func(user int) int {
		if user > 0 && user < long {
			return 1000
		}
		return (user + 4) % 7
	}
	clickEachMinute(ctx, t, all[0], users, minutes)
	// ask reports whether a scan had a question of its own.
	ask := func(first, end int) bool {
		alone.Store(0)
		var callers sync.WaitGroup
		for n := first; n < end; n++ {
			for _, at := range all {
				callers.Go(func() { checkMinutes(ctx, t, at, users[n], minutes(n)) })
			}
		}
		callers.Wait()
		return alone.Load() > 0
	}
	if many, longKey, short := ask(0, long), ask(long, ordinary), ask(ordinary, len(users)); !many || !longKey || short {
		t.Errorf("a question of their own: for many rows %t, for a long key %t, for others %t", many, longKey, short)
	}
	older.Store(true)
	ask(0, len(users))
}

// checkMinutes asks for a user who has clicked in the minutes from 1 to last.
func checkMinutes(ctx context.Context, t *testing.T, at timed, user string, last int) {
	var want []int
	for m := range last {
		want = append(want, m+1)
	}
	if got := minutesOf(t, at.windows.Fetch(ctx, user, time.Time{}, time.Time{})); !slices.Equal(got, want) {
		t.Errorf("%.10q has windows %v, want %d", user, got, last)
	}
	if _, ok, err := at.windows.Get(ctx, user, minute(3)); ok != (last >= 3) || err != nil {
		t.Errorf("%.10q with %d windows has the third: %v, %v", user, last, ok, err)
	}
	want = want[min(1, last):min(4, last)]
	slices.Reverse(want)
	if got := minutesOf(t, at.sessions.Fetch(ctx, user, minute(2), minute(4), query.Backward())); !slices.Equal(got, want) {
		t.Errorf("%.10q has sessions %v, want %v", user, got, want)
	}
}
