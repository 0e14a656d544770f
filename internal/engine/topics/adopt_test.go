// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit/brokerproxy"
)

func TestAChangelogThatDeletesIsAdoptedWherePoliciesChangeOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		b, err := broker.Open(t.Context(), broker.Config{Logger: slog.New(slog.DiscardHandler)})
		must(err)
		defer b.Close()
		c, err := kafkaio.Open(kafkaio.Config{Brokers: b.Bootstrap(), Dialer: brokerproxy.ConfluentCloud().Wrap(b.Dial), Group: "app"})
		must(err)
		defer c.Close()
		must(c.CreateTopics(t.Context(), []kafkaio.NewTopic{{Name: "join", Partitions: 1, Configs: map[string]string{retentionMs: "86400000"}}}))
		must(adoptWindows(t.Context(), c, "join"))
		got, err := c.TopicConfigs(t.Context(), []string{"join"}, []string{cleanupPolicy, retentionMs, retentionBytes})
		must(err)
		if !maps.Equal(got["join"], trimmedConfigs) {
			t.Errorf("configs %v, want %v", got["join"], trimmedConfigs)
		}
	})
}
