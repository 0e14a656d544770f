// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/mirrors"
)

// noLeader is the leader of a cursor that has no fetcher.
const noLeader = -1

// A cursor is a partition of a mirror topic that this broker leads, with its position in the log of the source cluster.
// A fetcher (fetcher.go) copies the partitions of one source broker.
type cursor struct {
	*topics.Partition

	// These are guarded by the manager's mu:
	leader   int32 // the partition's leader at the source, or noLeader
	failures int   // the number of consecutive failures
	retry    time.Time
	status   mirrors.Partition
	aborted  bool // its open transactions were aborted, to promote it to an ordinary topic

	// These belong to the cursor's fetcher, or to [Manager.route] while it has no fetcher:
	id        [16]byte // the id of the source's topic
	epoch     int32    // the source's leader epoch; the source rejects fetches with an outdated one
	located   bool     // the field next is valid
	next      int64    // the offset to fetch
	comparing bool     // the next fetch rereads our last batch, to check that the logs match
	emptyAt   int64    // the high watermark of the last response if it was empty, else -1
	draining  bool     // the topic was in the state Draining when the last fetch was sent
}

// cursorLocked returns the cursor of a partition, creating it if needed.
func (m *Manager) cursorLocked(p *topics.Partition) *cursor {
	if m.cursors[p] == nil {
		m.cursors[p] = &cursor{Partition: p, leader: noLeader, status: mirrors.Partition{SourceEnd: -1}}
	}
	return m.cursors[p]
}

// findLeader returns the partition's leader at the source, and resets the cursor for that leader.
func (c *cursor) findLeader(source *catalog) (leader int32, err error) {
	t, err := source.sourceOf(c.Topic)
	if err != nil {
		return noLeader, err
	}
	for i := range t.Partitions {
		if p := &t.Partitions[i]; p.Partition == c.Index && p.Leader >= 0 {
			c.id, c.epoch, c.located = t.TopicID, p.LeaderEpoch, false
			return p.Leader, nil
		}
	}
	return noLeader, fmt.Errorf("partition %d has no leader at the source", c.Index)
}

// begin positions the cursor, given the start and end offsets of the source's log.
func (c *cursor) begin(start, end int64) error {
	own := c.Log.LogEndOffset()
	if end < own {
		return fmt.Errorf("%w: its partition %d ends at offset %d, the mirror's at %d", errDiverged, c.Index, end, own)
	}
	c.located, c.next, c.emptyAt = true, max(own, start), -1
	if c.comparing = own > max(start, c.Log.LogStartOffset()); c.comparing {
		c.next--
	}
	return nil
}

// apply appends the batches of a response, and deletes the records that the source has deleted. The argument empty is
// true if the whole response has no batches and was not throttled.
func (m *Manager) apply(ctx context.Context, c *cursor, p *kmsg.FetchResponseTopicPartition, empty bool) (err error) {
	if p.ErrorCode != 0 {
		return fmt.Errorf("fetch partition %d from the source: %w", c.Index, kerr.ErrorForCode(p.ErrorCode))
	}
	batches, void := p.RecordBatches, c.void(p, empty)
	if c.comparing {
		if batches, err = c.compare(batches); err != nil || c.comparing && !void {
			return err
		}
		c.comparing = false
	}
	if err := m.skipDeleted(ctx, c, batches, p.LogStartOffset, void); err != nil {
		return err
	}
	if void && p.HighWatermark > c.Log.LogEndOffset() {
		batches = c.Log.Filler(p.HighWatermark)
	}
	if err := m.append(ctx, c, batches); err != nil {
		return err
	}
	c.next = max(c.next, c.Log.LogEndOffset())
	if start := min(p.LogStartOffset, c.HighWatermark()); start > c.Log.LogStartOffset() {
		_, err = c.DeleteRecords(start)
	}
	return err
}

// void reports whether all records between the cursor and the source's high watermark were deleted or compacted away.
// Compaction shows only as an empty response. To be sure, void requires two empty responses in a row with the same high
// watermark.
func (c *cursor) void(p *kmsg.FetchResponseTopicPartition, empty bool) bool {
	again := empty && c.emptyAt == p.HighWatermark
	if c.emptyAt = -1; empty {
		c.emptyAt = p.HighWatermark
	}
	return len(p.RecordBatches) == 0 && p.LogStartOffset == p.HighWatermark || again && c.Topic.Config().Compact
}

// compare checks that the fetched batches begin with our log's last batch, and returns the remaining batches. If no
// complete batch was fetched, the comparison is repeated with the next response.
func (c *cursor) compare(batches []byte) (rest []byte, err error) {
	h, ok, err := seglog.FirstBatch(batches)
	if !ok {
		return nil, err
	}
	if h.BaseOffset > c.next { // the source has compacted that batch away
		c.comparing = false
		return batches, nil
	}
	same, err := c.Log.EndsWith(batches, h)
	if err == nil && !same {
		err = fmt.Errorf("%w: its partition %d has other records at offset %d than the mirror", errDiverged, c.Index, c.next)
	}
	c.comparing = err != nil
	return batches[h.Length:], err
}

func (m *Manager) append(ctx context.Context, c *cursor, batches []byte) error {
	if len(batches) == 0 {
		return nil
	}
	n, err := c.Mirror(batches)
	if err != nil {
		return err
	}
	m.copied.Add(int64(n))
	return c.Flush(ctx, c.Log.LogEndOffset())
}

// skipDeleted handles a source that has deleted records before they were copied. It runs before the fetched batches are
// appended. start is the source's log start offset, and void is the result of [cursor.void].
//
// The lost records may include the markers of transactions that are open in our log. skipDeleted therefore aborts those
// transactions, with markers at the skipped offsets. Once our log extends past the source's log start offset, our
// records below that offset are deleted too.
func (m *Manager) skipDeleted(ctx context.Context, c *cursor, batches []byte, start int64, void bool) error {
	from, to := c.Log.LogEndOffset(), start
	if from == 0 || to <= from {
		return nil
	}
	if !void {
		h, ok, err := seglog.FirstBatch(batches)
		if to = min(to, h.BaseOffset); !ok || to <= from {
			return err
		}
	}
	if open := len(c.Log.OpenTransactions()); int64(open) > to-from {
		return fmt.Errorf("%w: its partition %d has deleted offsets %d to %d, which may have ended transactions", errDiverged, c.Index, from, to-1)
	}
	if err := c.AbortMirrored(ctx); err != nil {
		return err
	}
	m.missed.Add(to - from)
	m.log.Warn("the source has deleted records before they were mirrored", "topic", c.Topic.Name, "partition", c.Index, "from", from, "to", to)
	return nil
}
