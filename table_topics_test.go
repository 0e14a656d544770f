// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func withTables() *processor.Topology {
	top, text := processor.NewTopology("app"), topic.Of[string, string]
	ktable.Global(top, "global", text("global"))
	ktable.GlobalWith(top, "expiring", text("expiring"), ktable.AllowRetention())
	rows, events := ktable.From(top, "rows", text("read")), kstream.From(top, text("events"))
	rows.To(text("written"))
	rows.To(text("shared"))
	events.To(text("shared"))
	events.GroupByKey().Windowed(window.Tumbling(time.Hour)).Count("hours").To(topic.Windowed[string, int64]("windows", time.Hour))
	return top
}

// wantPolicies runs withTables, and compares the cleanup policies of its topics.
func wantPolicies(t *testing.T, cfg millrace.Config, want map[string]string) {
	t.Helper()
	cfg.Engine.Logger = slog.New(slog.DiscardHandler)
	in, err := millrace.Start(t.Context(), withTables(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Until(t, "the application runs", func() bool { return in.App.Err() != nil || in.App.State() == processor.Running })
	client, err := in.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	got := map[string]string{}
	for name := range want {
		described, err := kadm.NewClient(client).DescribeTopicConfigs(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range described[0].Configs {
			if c.Key == "cleanup.policy" {
				got[name] = c.MaybeValue()
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("cleanup policies (-want +got):\n%s", diff)
	}
	if err := in.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestTheTopicsOfTablesAreCreatedCompacted(t *testing.T) {
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	wantPolicies(t, millrace.Config{Brokers: []string{b.Addr()}, Partitions: 1}, map[string]string{
		"global": "compact", "read": "compact", "written": "compact",
		"events": "delete", "expiring": "delete", "shared": "delete", "windows": "delete",
	})
}

// Earlier releases have created the topics of tables without configs.
func TestTheBundledBrokerCompactsTopicsOfTablesThatHaveNoRetentionOfTheirOwn(t *testing.T) {
	data := t.TempDir()
	b, err := broker.Open(t.Context(), broker.Config{Dir: filepath.Join(data, "broker"), Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	for name, configs := range map[string]map[string]*string{"global": nil, "written": nil, "read": {"retention.ms": new("1000000")}} {
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, configs, name); err != nil {
			t.Fatal(err)
		}
	}
	client.Close()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	wantPolicies(t, millrace.Config{Data: data, Partitions: 1}, map[string]string{"global": "compact", "written": "compact", "read": "delete"})
}
