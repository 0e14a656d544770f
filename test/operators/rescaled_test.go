// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"context"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/rescale"
	"github.com/millrace/millrace/processor"
)

func TestOperatorsThroughRescales(t *testing.T) {
	b, err := broker.Open(t.Context(), broker.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	testOperators(t, millrace.Config{
		Brokers: []string{b.Addr()}, Partitions: 3, Engine: processor.Config{Dial: b.Dial, Guarantee: processor.ExactlyOnce},
	}, 6, 4)
}

// rescale sends the first of some records to the application, which is closed, and rescales it. It returns how many it has sent.
func (r *run) rescale(ctx context.Context, partitions int32, next []*kgo.Record) int {
	r.t.Helper()
	way := kafkaio.Config{Brokers: r.cfg.Brokers, Dialer: r.cfg.Engine.Dial, Group: "operators"}
	var err error
	if r.client, err = kgo.NewClient(way.ClientOptions()...); err != nil {
		r.t.Fatal(err)
	}
	defer r.client.Close()
	r.send(ctx, next[:len(next)/3]...)
	if _, err := rescale.Run(ctx, rescale.Options{
		Link: way, Partitions: partitions, RewriteInputs: partitions == 4,
		Stopped: func(context.Context) error { return nil }, Progress: func(string) {},
	}); err != nil {
		r.t.Fatal(err)
	}
	return len(next) / 3
}
