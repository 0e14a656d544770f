// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/processor"
)

func TestAResultIsWrittenOnlyWhereItsTopicKeepsIt(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for app, tt := range map[string]struct {
		age                    time.Duration
		config, value          string // of the output topic
		bundled, anyway, stops bool
	}{
		"expired":     {age: 8 * day, stops: true},
		"shortened":   {age: day, config: "retention.ms", value: "3600000", stops: true},
		"recent":      {age: 6 * day},
		"unlimited":   {age: 8 * day, config: "retention.ms", value: "-1"},
		"compacted":   {age: 8 * day, config: "cleanup.policy", value: "compact"},
		"append-time": {age: 8 * day, config: "message.timestamp.type", value: "LogAppendTime"},
		"anyway":      {age: 8 * day, anyway: true},
		"bundled":     {age: 8 * day, bundled: true},
	} {
		t.Run(app, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
			defer cancel()
			cfg := millrace.Config{Partitions: 1, Engine: processor.Config{
				Logger: slog.New(slog.DiscardHandler), WriteExpiredResults: tt.anyway, OnProduceError: processor.Skip(),
			}}
			if !tt.bundled {
				cfg.Brokers = []string{kafkatest.Shared(t).Addr}
			}
			if tt.config != "" {
				createTopicWith(t, cfg.Brokers[0], app+".out", tt.config, tt.value)
			}
			in, err := millrace.Start(ctx, copying(app), cfg)
			check(t, err)
			defer in.Close(ctx) //nolint:errcheck // App.Err has the same
			client, err := in.NewClient(kgo.ConsumeTopics(app + ".out"))
			check(t, err)
			defer client.Close()
			check(t, client.ProduceSync(ctx, &kgo.Record{Topic: app + ".in", Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().Add(-tt.age)}).FirstErr())
			polled := make(chan error, 1)
			go func() { polled <- client.PollRecords(ctx, 1).Err() }()
			select {
			case err := <-polled:
				if err != nil {
					t.Fatalf("no result has come, and the application has not ended: %v", err)
				}
				if tt.stops {
					t.Fatalf("the result was written, want %v", processor.ErrExpiredResult)
				}
				check(t, in.App.Err())
			case <-in.App.Done():
				if err := in.App.Err(); !tt.stops {
					t.Errorf("the application ends with %v, want the result", err)
				} else if !errors.Is(err, processor.ErrExpiredResult) || !strings.Contains(err.Error(), app+".out") {
					t.Errorf("the application ends with %v, want %v and the topic", err, processor.ErrExpiredResult)
				}
			}
		})
	}
}

func createTopicWith(t *testing.T, addr, name, config, value string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	check(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{config: &value}, name)
	check(t, err)
}
