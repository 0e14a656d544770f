// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
)

// Of three instances with one standby per task, one stops responding but stays in the group. The others then have one of
// its standbys each, so each asks both its own standby and the other's.
func TestStandbysRespondWhileTheOwnerHangs(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	server := httptest.NewUnstartedServer(nil)
	t.Cleanup(server.Close) // after the instances, whose requests it waits for
	cfg := millrace.Config{Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0", Partitions: 6, Engine: processor.Config{Standbys: 1}}
	all := []fleet{startFleet(t, cfg, cityOf, 1)}
	cfg = millrace.Config{Brokers: []string{all[0].BrokerAddr()}, HTTP: "127.0.0.1:0", Engine: cfg.Engine}
	all = append(all, startFleet(t, cfg, cityOf, 1))
	cfg.Engine.Queries = processor.Queries{Address: server.Listener.Addr().String()}
	owner := startFleet(t, cfg, cityOf, 1)
	var hangs, begun atomic.Bool
	responses := query.Handler(owner.App)
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !hangs.Load() {
			responses.ServeHTTP(w, r)
			return
		}
		if r.URL.Path == "/peers/rows" && !begun.Swap(true) { // the first response hangs halfway
			whole := httptest.NewRecorder()
			responses.ServeHTTP(whole, r)
			_, _ = w.Write(whole.Body.Next(whole.Body.Len() / 2))
			_ = http.NewResponseController(w).Flush()
		}
		_, _ = io.Copy(io.Discard, r.Body) // else the server does not notice the end of the connection
		<-r.Context().Done()
	})
	server.Start()
	awaitTasks(ctx, t, 2, all[0].App, all[1].App, owner.App)

	rnd, model := testkit.Rand(t), map[string]driver{}
	age := time.Hour
	want, err := listOf(all[0].rows.All(ctx, append(all[0].change(t, rnd, model, 200), query.Stale(&age))...))
	if err != nil || age != 0 {
		t.Fatalf("the owners respond with %v and an age of %s", err, age)
	}
	written := time.Now()
	hangs.Store(true)
	for _, at := range all {
		for again := time.Tick(20 * time.Millisecond); ; <-again { // until the standbys have read the writes
			asked := time.Now()
			got, err := listOf(at.rows.All(ctx, query.Stale(&age)))
			if err != nil || age < asked.Sub(written) {
				t.Fatalf("%s after the last commit, the age is %s: %v", asked.Sub(written), age, err)
			}
			if slices.Equal(got, want) {
				break
			}
		}
		at.check(ctx, t, rnd, model, query.Stale(&age))
		stale := 0
		for n := range 150 {
			key := fmt.Sprint("d", n)
			want, exists := model[key]
			if got, ok, err := at.rows.Get(ctx, key, query.Stale(&age)); got != want || ok != exists || err != nil {
				t.Fatalf("%s is %v, %v, %v; want %v", key, got, ok, err, want)
			}
			if age > 0 {
				stale++
			}
		}
		if stale == 0 {
			t.Error("no lookup is marked as stale")
		}
	}
	short, giveUp := context.WithTimeout(ctx, 100*time.Millisecond)
	defer giveUp()
	if rows, err := listOf(all[0].rows.All(short)); err == nil {
		t.Errorf("a query that needs the owners has returned %d rows", len(rows))
	}
}
