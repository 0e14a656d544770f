// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
)

// startWithHanging starts three instances. The last never answers at one path, and tells hung of each such request.
func startWithHanging(ctx context.Context, t *testing.T, path string) (all []counter, hung <-chan struct{}) {
	t.Helper()
	cfg := millrace.Config{Listen: "127.0.0.1:0", HTTP: "127.0.0.1:0", Partitions: 6}
	server := httptest.NewUnstartedServer(nil)
	t.Cleanup(server.Close) // after the instances, whose requests it waits for
	all = append(all, startCounter(t, cfg))
	cfg = millrace.Config{Brokers: []string{all[0].BrokerAddr()}, HTTP: "127.0.0.1:0"}
	all = append(all, startCounter(t, cfg))
	cfg.Engine.Queries = processor.Queries{Address: server.Listener.Addr().String()}
	all = append(all, startCounter(t, cfg))
	answers, requests := query.Handler(all[2].App), make(chan struct{}, 1000)
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != path {
			answers.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body) // else the server does not notice the end of the connection
		requests <- struct{}{}
		<-r.Context().Done()
	})
	server.Start()
	awaitShares(ctx, t, all)
	return all, requests
}

func awaitRequest(ctx context.Context, t *testing.T, hung <-chan struct{}) {
	t.Helper()
	select {
	case <-hung:
	case <-ctx.Done():
		t.Fatal("no request has come")
	}
}

func TestOwnersAreToldOfAWatchAgainThoughOneHangs(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	all, hung := startWithHanging(ctx, t, "/peers/watched")
	watchingRows(t, all[0].users, anyKey, anyKey)
	awaitRequest(ctx, t, hung)
	awaitRequest(ctx, t, hung)
}

func TestLookupsDoNotWaitBehindAFormerOwnerThatHangs(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	all, hung := startWithHanging(ctx, t, "/peers/rows")
	var keys []string
	for n := range 30 {
		keys = append(keys, fmt.Sprint("user", n))
	}
	stuck, giveUp := context.WithCancel(ctx)
	var callers sync.WaitGroup
	for _, at := range all[:2] {
		callers.Go(func() { _, _ = at.users.GetAll(stuck, keys) })
	}
	for range 2 * 3 { // of each instance, for two partitions and for keys astray
		awaitRequest(ctx, t, hung)
	}
	giveUp()
	callers.Wait()
	all[2].stop()
	for _, at := range all[:2] {
		for again := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-again { // until it knows the new owners
			if view := instance.Of(at.App).Engine.View(); view != nil && len(view.Hosts) == 2 {
				break
			}
		}
		if _, err := at.users.GetAll(ctx, keys); err != nil {
			t.Error(err)
		}
	}
}
