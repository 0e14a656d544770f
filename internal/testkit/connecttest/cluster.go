// SPDX-License-Identifier: Apache-2.0

package connecttest

import (
	"context"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// A Cluster gives a test access to its brokers.
type Cluster struct {
	Addr string

	t      testing.TB
	link   *kafkaio.Kafka
	client *kgo.Client
}

// Broker starts the bundled broker in memory, on the loopback interface, for as long as the test lasts.
func Broker(t testing.TB) *Cluster {
	t.Helper()
	b, err := broker.Open(context.WithoutCancel(t.Context()), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	t.Cleanup(func() { must(t, b.Close()) })
	return At(t, b.Addr())
}

// At connects to a cluster that is already running.
func At(t testing.TB, addr string) *Cluster {
	t.Helper()
	c, cfg := &Cluster{Addr: addr, t: t}, kafkaio.Config{Brokers: []string{addr}, Group: "test"}
	var err error
	c.link, err = kafkaio.Open(cfg)
	must(t, err)
	t.Cleanup(c.link.Close)
	c.client, err = kgo.NewClient(append(cfg.ClientOptions(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	must(t, err)
	t.Cleanup(c.client.Close)
	return c
}

// Client returns a client that writes each record to the partition set in it.
func (c *Cluster) Client() *kgo.Client { return c.client }

// CreateTopic creates a topic unless it exists.
func (c *Cluster) CreateTopic(name string, partitions int32) {
	c.t.Helper()
	must(c.t, c.link.CreateTopics(c.t.Context(), []kafkaio.NewTopic{{Name: name, Partitions: partitions, Replication: -1}}))
}

// Produce writes records, and creates missing topics with one partition. A record with a key and Partition 0 is
// partitioned by its key; any other record goes to its Partition.
func (c *Cluster) Produce(records ...connect.Record) {
	c.t.Helper()
	dests := map[connect.Partition]*kafkaio.Dest{}
	must(c.t, kafkaio.Send(c.t.Context(), c.link, func(lane kafkaio.Producer) error {
		for _, r := range records {
			p := connect.Partition{Topic: r.Topic, Number: r.Partition}
			if r.Key != nil && r.Partition == 0 {
				p.Number = kafkaio.AnyPartition
			}
			if dests[p] == nil {
				c.CreateTopic(r.Topic, 1)
				dests[p] = kafkaio.NewDest(p.Topic, p.Number)
			}
			if err := lane.Append(dests[p], r.Key, r.Value, timestampOf(r), r.Headers); err != nil {
				return err
			}
		}
		return nil
	}))
}

// Records returns all committed records of a topic, by partition and offset. A missing topic has none.
func (c *Cluster) Records(topic string) (records []connect.Record) {
	c.t.Helper()
	ctx := c.t.Context()
	found, err := c.link.Topics(ctx, topic)
	must(c.t, err)
	for n := range found[topic].Partitions {
		p := kafkaio.Partition{Topic: topic, Num: n}
		ranges, err := c.link.Ranges(ctx, []kafkaio.Partition{p})
		must(c.t, err)
		must(c.t, kafkaio.Each(ctx, c.link.Read(p, found[topic].ID, ranges[p].Start, ranges[p].End), func(r *plan.Raw) error {
			records = append(records, connect.Record{
				Topic: topic, Partition: n, Offset: r.Offset, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp,
			})
			return nil
		}))
	}
	return records
}
