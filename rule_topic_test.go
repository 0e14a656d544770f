// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func TestATopicOfRulesMustKeepItsRecordsInOneOrder(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for name, c := range map[string]struct {
		partitions int32
		configs    map[string]*string
		want       string
	}{
		"spread":    {3, map[string]*string{"retention.ms": new("-1")}, "has 3 partitions"},
		"expiring":  {1, nil, "deletes old records"},
		"compacted": {1, map[string]*string{"cleanup.policy": new("compact")}, "deletes old records"},
	} {
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), c.partitions, 1, c.configs, name); err != nil {
			t.Fatal(err)
		}
		top := processor.NewTopology(name)
		events := kstream.From(top, topic.Of[string, string]("events")).GroupByKey()
		cep.DetectFrom(events, "found", cep.Rules[string]{Topic: name}, cep.Match[string].Pattern).To(topic.Of[string, string]("found"))
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		err := millrace.Run(ctx, top, millrace.Config{Brokers: []string{b.Addr()}, Partitions: 1, Engine: processor.Config{Logger: quiet}})
		if cancel(); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: Run = %v, want an error with %q", name, err, c.want)
		}
	}
}
