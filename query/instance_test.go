// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// patience bounds what takes a second on an idle machine.
const patience = testkit.Patience

// A running is an application that runs, with a client to write for it.
type running struct {
	*millrace.Instance
	client *kgo.Client
}

// start runs an application until the test ends.
func start(t testing.TB, top *processor.Topology, cfg millrace.Config) *running {
	t.Helper()
	cfg.Engine.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	i, err := millrace.Start(context.Background(), top, cfg) // which is closed in order
	if err != nil {
		t.Fatal(err)
	}
	client, err := i.NewClient(kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	if err != nil {
		t.Fatal(err)
	}
	s := &running{i, client}
	t.Cleanup(s.stop)
	return s
}

func (i *running) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	i.client.Close()
	_ = i.Close(ctx) // it may have been stopped on purpose
}

// put writes a record, and returns where it is.
func (i *running) put[K, V any](t testing.TB, to topic.Topic[K, V], key K, value V, timestamp int64) (partition int32, offset int64) {
	t.Helper()
	k, err := to.KeySerde().Encode(key)
	if err != nil {
		t.Fatal(err)
	}
	v, err := to.ValueSerde().Encode(value)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	r, err := i.client.ProduceSync(ctx, &kgo.Record{Topic: to.Name(), Key: k, Value: v, Timestamp: time.UnixMilli(timestamp)}).First()
	if err != nil {
		t.Fatal(err)
	}
	return r.Partition, r.Offset
}
