// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
)

// slowCodecs take seconds for each batch.
type slowCodecs struct{}

func (slowCodecs) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	<-time.After(3 * time.Second)
	return kgo.DefaultDecompressor().Decompress(src, codec)
}

func TestRecordsAreReadWhereConnectingAndDecompressingAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		b, err := broker.Open(t.Context(), broker.Config{})
		check(err)
		defer b.Close()
		writer, err := kgo.NewClient(kgo.SeedBrokers(b.Bootstrap()...), kgo.Dialer(b.Dial))
		check(err)
		defer writer.Close()
		_, err = kadm.NewClient(writer).CreateTopic(t.Context(), 1, 1, nil, "orders")
		check(err)
		check(writer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 1000)}).FirstErr())

		slow := kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
			select {
			case <-time.After(1200 * time.Millisecond):
				return b.Dial(ctx, network, addr)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		})
		c, err := New(func(opts ...kgo.Opt) (*kgo.Client, error) {
			return kgo.NewClient(append(append([]kgo.Opt{kgo.WithDecompressor(slowCodecs{})}, opts...), kgo.SeedBrokers(b.Bootstrap()...), kgo.DisableClientMetrics(), slow)...)
		}, Application{})
		check(err)
		defer c.Close()
		n := 0
		check(c.read(t.Context(), "orders", map[int32]span{0: {0, 1}}, func(*kgo.Record) { n++ }))
		if n != 1 {
			t.Errorf("read %d records, want 1", n)
		}
	})
}
