// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
)

func announcesTelemetry(c *client) bool {
	keys := do[*kmsg.ApiVersionsResponse](c, apiVersions(4, "test")).ApiKeys
	return slices.ContainsFunc(keys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == kmsg.PushTelemetry.Int16() })
}

func TestClientsHearOfMetricsOnlyWhileASubscriptionExists(t *testing.T) {
	cfg := broker.Config{Dir: "/data"}.On(vfs.NewMem())
	b := open(t, cfg)
	set(dial(t, b), kmsg.ConfigResourceTypeClientMetrics, "all", "metrics", "*")
	b.Close()
	c := dial(t, open(t, cfg))
	if !announcesTelemetry(c) {
		t.Error("not announced after a restart")
	}
	if alterAll(c, 2, kmsg.ConfigResourceTypeClientMetrics, "all", false); announcesTelemetry(c) {
		t.Error("announced without a subscription")
	}
}

func TestMetricsOfMatchingClientsAreScrapedUntilTheyLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg := prometheus.NewPedanticRegistry()
		b := open(t, broker.Config{Metrics: reg})
		c := dial(t, b)
		mustCreate(c, "t", 1)
		alterAll(c, 2, kmsg.ConfigResourceTypeClientMetrics, "shop", false,
			"metrics", "org.apache.kafka.", "interval.ms", "1000", "match", "client_id=sho.,client_software_name=kgo")
		clients := []*kgo.Client{newKgo(t, b, kgo.ClientID("shop")), newKgo(t, b, kgo.ClientID("shopping"))}
		for _, cl := range clients {
			if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		if got := pushers(t, reg); !slices.Equal(got, []string{"shop"}) {
			t.Errorf("counters of %q, want those of shop", got)
		}
		clients[0].Close()
		time.Sleep(2 * time.Minute)
		if got := pushers(t, reg); len(got) > 0 {
			t.Errorf("counters of %q are still there", got)
		}
	})
}

// pushers returns the ids of the clients that have a counter above 0.
func pushers(t *testing.T, reg *prometheus.Registry) (ids []string) {
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			for _, l := range m.Label {
				if f.GetName() == "millrace_broker_client_metric_total" && l.GetName() == "client_id" && m.Counter.GetValue() > 0 {
					ids = append(ids, l.GetValue())
				}
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}
