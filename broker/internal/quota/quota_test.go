// SPDX-License-Identifier: Apache-2.0

package quota

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/metrics"
	"github.com/millrace/millrace/broker/internal/wire"
	"github.com/millrace/millrace/internal/testkit"
)

func TestTheMostSpecificLevelDecidesRateAndAccount(t *testing.T) {
	shop, web, each := meta.EntityPart{Name: "shop"}, meta.EntityPart{Name: "web"}, meta.EntityPart{Default: true}
	both, user, id := identity{user: "shop", clientID: "web"}, identity{user: "shop"}, identity{clientID: "web"}
	var quotas []meta.Quota
	for i, e := range []meta.Entity{
		{User: shop, ClientID: web},
		{User: shop, ClientID: each},
		{User: shop},
		{User: each, ClientID: web},
		{User: each, ClientID: each},
		{User: each},
		{ClientID: web},
		{ClientID: each},
	} {
		quotas = append(quotas, meta.Quota{Entity: e, Values: map[string]float64{"producer_byte_rate": float64(i + 1)}})
	}
	quotas[7].Values["consumer_byte_rate"] = 9
	for i, want := range []identity{both, both, user, both, both, user, id, id} {
		r := newRules(slices.Values(quotas[i:]))
		if got, rate := r.find(produced, both); got.identity != want || rate != float64(i+1) {
			t.Errorf("level %d: account %+v with rate %v, want %+v", i+1, got.identity, rate, want)
		}
		if _, rate := r.find(fetched, user); rate != 9 {
			t.Errorf("level %d: another quota of a client without an id is %v, want the default", i+1, rate)
		}
	}
}

// withDefault returns a manager with one quota for each client id, and its log.
func withDefault(t *testing.T, k kind, rate float64) (*Manager, *strings.Builder) {
	t.Helper()
	image, err := new(meta.Image).Apply(meta.Quota{
		Entity: meta.Entity{ClientID: meta.EntityPart{Default: true}}, Values: map[string]float64{kindNames[k]: rate},
	})
	if err != nil {
		t.Fatal(err)
	}
	log := new(strings.Builder)
	m := New(slog.New(slog.NewTextHandler(log, nil)))
	m.Configure(Config{Window: time.Second, Burst: time.Second})
	m.Follow(image, nil)
	return m, log
}

func TestAccountsSeriesAndLogLinesAreBoundedAndIdleOnesGo(t *testing.T) {
	testkit.Sequential(t)
	synctest.Test(t, func(t *testing.T) {
		m, log := withDefault(t, mutated, 1)
		for i := range maxAccounts + 10 {
			c := m.Client(new(Conn), "User:shop", fmt.Sprint("\xff\n", i))
			_, u := c.Begin(t.Context(), wire.Header{Key: kmsg.CreateTopics.Int16()})
			_ = u.Mutate(1)
			u.Throttle(nil, 0)
		}
		reg := prometheus.NewRegistry()
		reg.MustRegister(m.Collector())
		for _, want := range [][2]int{{maxAccounts + 1, maxSeries + 1}, {0, 0}} {
			_, err := reg.Gather()
			if got := [2]int{len(m.accounts), len(m.throttled.series)}; err != nil || got != want {
				t.Errorf("accounts and series = %v, %v; want %v", got, err, want)
			}
			synctest.Sleep(seriesLife)
		}
		if n := strings.Count(log.String(), "\n"); n != maxSeries+1 || !strings.Contains(log.String(), `client_id="?\n7" limit=1`) {
			t.Errorf("%d lines, want one per series:\n%.500s", n, log)
		}
	})
}

func TestProducersWithoutAcksTakeABoundedNumberOfConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := withDefault(t, produced, 1)
		ended := make(chan error, maxNoAcksQueue+5)
		for range cap(ended) {
			go func() {
				c := m.Client(new(Conn), "User:shop", "web")
				ended <- c.Admit(t.Context(), wire.Header{Key: kmsg.Produce.Int16(), Version: 9}, make([]byte, Peek), 1<<20)
			}()
		}
		synctest.Wait()
		if waiting := cap(ended) - len(ended); waiting != maxNoAcksQueue {
			t.Errorf("%d requests wait, want %d", waiting, maxNoAcksQueue)
		}
	})
}

func TestRequestTimeIsTheWorkOfHandlerAndCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := withDefault(t, requestTime, 10)
		c := m.Client(new(Conn), "User:shop", "web")
		ctx, u := c.Begin(t.Context(), wire.Header{Key: kmsg.Heartbeat.Int16()})
		asked := time.Now()
		synctest.Sleep(100 * time.Millisecond)
		metrics.WorkOf(ctx).Helped(asked)
		synctest.Sleep(time.Minute)
		metrics.WorkOf(ctx).Waited(asked)
		synctest.Sleep(50 * time.Millisecond)
		resp := new(kmsg.HeartbeatResponse)
		if u.Throttle(resp, 0); resp.ThrottleMillis != 501 {
			t.Errorf("150 ms of work at 10 %% are throttled for %d ms, want 501", resp.ThrottleMillis)
		}
	})
}

func TestQuotasThatCouldNotBeKeptAreRefused(t *testing.T) {
	for _, c := range []struct {
		kind, name string
		value      float64
		want       string
	}{
		{"user", "shop", math.NaN(), "not NaN"},
		{"user", "shop", math.Inf(1), "not +Inf"},
		{"user", "\xff", 1, "UTF-8"},
		{"client-id", strings.Repeat("c", maxName+1), 1, "1024 bytes"},
		{"ip", "localhost", 1, "not an IP address"},
	} {
		records, outcomes := Alter(meta.Table[meta.Quota]{}, []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: c.kind, Name: &c.name}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "request_percentage", Value: c.value}},
		}})
		if err := outcomes[0].Err; len(records) > 0 || !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%d records, %v; want an error with %q", len(records), err, c.want)
		}
	}
}
