// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

// A backlog is 10 MB, so it takes several fetches, whose memory is used again.
const backlogRecords = 10_000

func backlogValue(i int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%10d", i), 100) }

// readBacklog runs a program that calls keep for each record, and checks at the end that all it has kept is intact.
func readBacklog(t *testing.T, build func(top *processor.Topology, cfg *processor.Config, keep func([]byte))) {
	readCompressed(t, kgo.NoCompression(), build)
}

// readCompressed is readBacklog with a codec.
func readCompressed(t *testing.T, codec kgo.CompressionCodec, build func(top *processor.Topology, cfg *processor.Config, keep func([]byte))) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	must, kept := (&rig{t: t}).must, make(chan []byte, backlogRecords)
	top := processor.NewTopology("app")
	cfg := millrace.Config{Data: t.TempDir(), Partitions: 1, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}}
	build(top, &cfg.Engine, func(b []byte) { kept <- b })
	instance, err := millrace.Start(ctx, top, cfg)
	must(err)
	defer func() { must(instance.Close(ctx)) }()
	client, err := instance.NewClient(kgo.ProducerBatchCompression(codec))
	must(err)
	defer client.Close()
	records, random := make([]*kgo.Record, backlogRecords), rand.NewChaCha8([32]byte{})
	for i := range records {
		v, noise := backlogValue(i), make([]byte, 100)
		_, _ = random.Read(noise) // keeps compressed fetches long
		records[i] = &kgo.Record{Topic: "in", Key: v[:10], Value: v, Headers: []kgo.RecordHeader{{Key: "h", Value: v[:10]}, {Key: "n", Value: noise}}}
	}
	must(client.ProduceSync(ctx, records...).FirstErr())
	all := make([][]byte, backlogRecords)
	for i := range all {
		select {
		case all[i] = <-kept:
		case <-ctx.Done():
			t.Fatalf("record %d did not come", i)
		}
	}
	for i, b := range all {
		if len(b) < 10 || !bytes.HasPrefix(backlogValue(i), b) {
			t.Fatalf("record %d has become %.20q", i, b)
		}
	}
}

func TestWhatAFilterKeepsOfAFetchStaysIntact(t *testing.T) {
	for name, codec := range map[string]kgo.CompressionCodec{"plain": kgo.NoCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression()} {
		t.Run(name, func(t *testing.T) {
			readCompressed(t, codec, func(top *processor.Topology, _ *processor.Config, keep func([]byte)) {
				kstream.From(top, topic.Of[[]byte, []byte]("in")).Filter(func(k, v []byte) bool {
					if _, _ = append(k, "more"...), append(v, "behind the value"...); k[9]%2 == 0 {
						v = k
					}
					keep(v)
					return false
				}).To(topic.Of[[]byte, []byte]("out"))
			})
		})
	}
}

func TestWhatAProgramKeepsOfARecordOutlivesItsFetch(t *testing.T) {
	type record = processor.Record[[]byte, []byte]
	in, uncopied := topic.Of[[]byte, []byte]("in"), serde.Bytes
	uncopied.Decode = func(src []byte) ([]byte, error) { return src, nil }
	for name, build := range map[string]func(*processor.Topology, *processor.Config, func([]byte)){
		"a header": func(top *processor.Topology, _ *processor.Config, keep func([]byte)) {
			kstream.From(top, in).Foreach(func(r record) { keep(r.Headers[0].Value) })
		},
		"a header that a map has seen": func(top *processor.Topology, _ *processor.Config, keep func([]byte)) {
			kstream.From(top, in).MapValuesWithHeaders(func(_, v []byte, h processor.Headers) []byte { keep(h[0].Value); return v })
		},
		"a header that a filter has seen": func(top *processor.Topology, _ *processor.Config, keep func([]byte)) {
			kstream.From(top, in).FilterWithHeaders(func(_, _ []byte, h processor.Headers) bool { keep(h[0].Value); return false })
		},
		"a header that an interceptor writes": func(top *processor.Topology, cfg *processor.Config, keep func([]byte)) {
			cfg.Interceptors = []processor.Interceptor{{Write: func(r *processor.Intercepted) error { keep(r.Headers[0].Value); return nil }}}
			kstream.From(top, in).To(topic.Of[[]byte, []byte]("out"))
		},
		"a short key": func(top *processor.Topology, _ *processor.Config, keep func([]byte)) {
			kstream.From(top, in).Foreach(func(r record) { keep(r.Key); _ = append(r.Key, "more"...) })
		},
		"a key that its serde has not copied": func(top *processor.Topology, _ *processor.Config, keep func([]byte)) {
			kstream.From(top, in.Keys(uncopied)).Foreach(func(r record) { keep(r.Key) })
		},
		"such a value": func(top *processor.Topology, _ *processor.Config, keep func([]byte)) {
			kstream.From(top, in.Values(uncopied)).Foreach(func(r record) { keep(r.Value) })
		},
		"such a value with a time from it": func(top *processor.Topology, _ *processor.Config, keep func([]byte)) {
			kstream.From(top, in.Values(uncopied), kstream.TimeBy(func(record, int64) int64 { return 1 })).Foreach(func(r record) { keep(r.Value) })
		},
		"what an interceptor reads": func(top *processor.Topology, cfg *processor.Config, keep func([]byte)) {
			cfg.Interceptors = []processor.Interceptor{{Read: func(r *processor.Intercepted) error { keep(r.Value); return nil }}}
			kstream.From(top, in).Foreach(func(record) {})
		},
	} {
		t.Run(name, func(t *testing.T) { readBacklog(t, build) })
	}
}

type readBytes struct{ atomic.Int64 }

func (n *readBytes) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	n.Add(int64(bytes))
}

func TestAHookOfTheClientIsToldTheBytesOfFetches(t *testing.T) {
	var read readBytes
	readBacklog(t, func(top *processor.Topology, cfg *processor.Config, keep func([]byte)) {
		cfg.Client = []kgo.Opt{kgo.WithHooks(&read)}
		kstream.From(top, topic.Of[[]byte, []byte]("in")).Foreach(func(r processor.Record[[]byte, []byte]) { keep(r.Value) })
	})
	if n := read.Load(); n < backlogRecords*1000 {
		t.Errorf("the hook was told of %d bytes", n)
	}
}
