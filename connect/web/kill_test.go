// SPDX-License-Identifier: Apache-2.0

package web_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// One worker listens, polls, and sends all that it gets to a server. It is killed while it does so.
func TestNothingIsLostWhenTheWorkerIsKilled(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts processes")
	}
	kills, random := 3, testkit.Rand(t)
	if testkit.Long() {
		kills = 30
	}
	var posted, confirmed, items atomic.Int64
	var delivered sync.Map // values by their Idempotency-Key
	var accepted sync.Map  // values that got a 200
	target := serve(t, func(_ http.ResponseWriter, r *http.Request, body string) {
		if was, again := delivered.Swap(r.Header.Get("Idempotency-Key"), body); again && was != body {
			t.Errorf("%s and %s have the same Idempotency-Key", was, body)
		}
	})
	api := serve(t, func(w http.ResponseWriter, r *http.Request, _ string) {
		from, _ := strconv.ParseInt(r.FormValue("since"), 10, 64)
		if page := r.FormValue("page"); page != "" {
			from = must(strconv.ParseInt(page, 10, 64))
		}
		var list []string
		for ; from < items.Load() && len(list) < 3; from++ {
			list = append(list, fmt.Sprintf(`{"n":%d}`, from))
		}
		if len(list) == 3 {
			w.Header().Set("Link", fmt.Sprintf("<?page=%d>; rel=next", from))
		}
		_, _ = fmt.Fprintf(w, "[%s]", strings.Join(list, ","))
	})
	b, address := connecttest.Broker(t), testkit.FreeAddr(t)
	b.CreateTopic("posted", 2)
	b.CreateTopic("polled", 1)
	worker := connecttest.Worker(t, b.Addr, map[string]map[string]string{
		"in":   {"connector.class": "http-source", "topic": "posted", "listen": address},
		"poll": {"connector.class": "http-poll", "topic": "polled", "url": api.URL, "poll.interval.ms": "10", "cursor.field": "n", "cursor.parameter": "since"},
		"out":  {"connector.class": "http-sink", "topics": "posted,polled", "url": target.URL, "order": "key"},
	})

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for range 4 {
		clients.Go(func() {
			for ctx.Err() == nil {
				value := fmt.Sprint("post-", posted.Add(1))
				if status, _ := post(address, value+"\n"+value); status != http.StatusOK {
					<-time.After(20 * time.Millisecond)
					continue
				}
				accepted.Store(value, true)
				confirmed.Add(1)
				items.Add(1)
			}
		})
	}
	for range kills {
		goal := confirmed.Load() + 10 + random.Int64N(50)
		connecttest.Await(t, "requests are confirmed", func() error { return missing(goal - confirmed.Load()) })
		worker.Kill()
		worker.Start()
	}
	stop()
	clients.Wait()

	var want []string
	for n := range items.Load() {
		want = append(want, fmt.Sprintf(`{"n":%d}`, n))
	}
	values := func(topic string) (all []string) {
		for _, r := range b.Records(topic) {
			all = append(all, string(r.Value))
		}
		return all
	}
	connecttest.Await(t, "all is polled", func() error { return missing(int64(len(want) - len(values("polled")))) })
	if got := values("polled"); !slices.Equal(got, want) {
		t.Errorf("polled are %v, want each of %d once and in order", got, len(want))
	}
	copies, all := map[string]int{}, values("posted")
	for _, value := range all {
		copies[value]++
	}
	for value := range accepted.Range {
		copies[value.(string)] += 0
	}
	for value, n := range copies {
		if n != 2 {
			t.Errorf("%d records of the request %s are committed, want both", n, value)
		}
	}
	connecttest.Await(t, "all is delivered", func() error {
		left := int64(len(want) + len(all))
		for range delivered.Range {
			left--
		}
		return missing(left)
	})
}

func missing(n int64) error {
	if n > 0 {
		return fmt.Errorf("%d are missing", n)
	}
	return nil
}
