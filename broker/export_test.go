// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/isr"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// What the tests of the package's outside see of its inside.

// SetFollower makes node an in-sync follower of a partition that has all
// records before end.
func (b *Broker) SetFollower(topic string, partition, node int32, end int64) {
	p := b.topics.Named(topic).Partition(partition)
	if s := p.State(); !slices.Contains(s.ISR, node) {
		s.Epoch, s.ISR = s.Epoch+1, append(slices.Clone(s.ISR), node)
		s.Replicas = s.ISR
		p.SetState(s)
	}
	p.Fetched(isr.Member{ID: node}, 0, end)
}

// HighWatermark is that of a partition.
func (b *Broker) HighWatermark(topic string, partition int32) int64 {
	return b.topics.Named(topic).Partition(partition).HighWatermark()
}

// LogEndOffset is that of a partition.
func (b *Broker) LogEndOffset(topic string, partition int32) int64 {
	return b.topics.Named(topic).Partition(partition).Log.LogEndOffset()
}

// LogStartOffset is that of a partition.
func (b *Broker) LogStartOffset(topic string, partition int32) int64 {
	return b.topics.Named(topic).Partition(partition).Log.LogStartOffset()
}

// TopicID is that of a topic.
func (b *Broker) TopicID(topic string) [16]byte { return b.topics.Named(topic).ID }

// Waiters is how many wait for a partition's high watermark.
func (b *Broker) Waiters(topic string, partition int32) int {
	return b.topics.Named(topic).Partition(partition).Waiters()
}

// IdleIn is the number of fetch sessions that have set a partition aside.
func (b *Broker) IdleIn(topic string, partition int32) int {
	return b.topics.Named(topic).Partition(partition).Watchlists()
}

// RequestMemoryInUse is what all requests hold now.
func (b *Broker) RequestMemoryInUse() int64 { return b.server.RequestMemory() }

// AnswerMemoryInUse is what all long answers hold now.
func (b *Broker) AnswerMemoryInUse() int64 { return b.server.AnswerMemory() }

// Connections is how many are open.
func (b *Broker) Connections() int { return b.server.Connections() }

// StartAt has brokers start at a time. At the zero time leader epochs count the starts.
func (c *Config) StartAt(now time.Time) { c.now = func() time.Time { return now } }

// On returns c with a simulated disk in place of the real one.
func (c Config) On(disk vfs.FS) Config {
	c.fs = disk
	return c
}

// Disk returns the disk given to On.
func (c *Config) Disk() vfs.FS { return c.fs }

// HandleFrame gives the dispatcher a frame, as from a client on the other end
// of nc.
func (b *Broker) HandleFrame(ctx context.Context, nc net.Conn, frame []byte) ([]byte, error) {
	return b.server.Respond(ctx, b.listeners[0].Listener, nc, frame)
}

// FetchSessions is how many there are, and how many partitions they have.
func (b *Broker) FetchSessions() (n, partitions int) {
	s := b.handler.FetchStats()
	return s.Sessions, s.SessionPartitions
}

// SetFetchEpoch sets the epoch that a fetch session waits for.
func (b *Broker) SetFetchEpoch(id, epoch int32) { b.handler.SetFetchEpoch(id, epoch) }

// LimitMetrics says how many topics have metrics of their own, up to how many
// partitions logs are told one by one, and how many lags of groups are. It is called
// before topics are made.
func (b *Broker) LimitMetrics(topics, partitions, lags int) {
	b.metrics.topics.Limit(topics)
	b.metrics.maxPartitions, b.metrics.maxLags = partitions, lags
}

// FrameBuffers is what buffers of long frames take beside the memory for requests,
// and how much of that nobody uses.
func (b *Broker) FrameBuffers() (used, free int) { return b.server.FrameBuffers() }

// StaticConfigs is what DescribeConfigs tells of c as static configs of the broker.
func (c *Config) StaticConfigs() map[string]string { return c.static() }
