// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// expansion estimates how many bytes of memory each fetched byte takes after decoding. Decompression and the overhead
// of small records both add to it. Older measurements decay.
type expansion struct{ memory, fetched float64 }

const (
	// firstExpansion is the factor assumed before any measurement, and firstBytes is the weight of that assumption. The
	// factor is high, so that the first fetches are too small rather than too large.
	firstExpansion = 32
	firstBytes     = 16 << 10
	// knownBytes is roughly how many of the most recently fetched bytes the estimate covers.
	knownBytes = 1 << 20

	// minFetchBytes is the least that a fetch requests of a partition.
	minFetchBytes = 16 << 10
	// clientRecord is the memory overhead of one franz-go record.
	clientRecord = 192
)

func newExpansion() expansion { return expansion{firstExpansion * firstBytes, firstBytes} }

// add records a measurement: a number of fetched bytes, and the memory that they took after decoding.
func (g *expansion) add(fetched, memory int) {
	g.memory += float64(memory)
	g.fetched += float64(fetched)
	if g.fetched > 2*knownBytes {
		scale := knownBytes / g.fetched
		g.memory, g.fetched = g.memory*scale, g.fetched*scale
	}
}

// bytes returns how many bytes to fetch so that the decoded records fit into the given memory. The result is clamped to
// [least, most]. A memory of 0 means no limit.
func (g *expansion) bytes(memory int64, least, most int32) int32 {
	if memory <= 0 {
		return most
	}
	n := float64(memory) * g.fetched / g.memory
	return int32(min(max(n, float64(least)), float64(most)))
}

// fetchSize limits the memory of a client's fetches by shrinking requests according to the measured expansion. It is a
// hook of the client, so each request uses the latest measurement.
type fetchSize struct {
	all, part int64 // memory limits for a whole response and for one partition

	mu              sync.Mutex
	expansion       expansion
	client          *kgo.Client // nil until the method use is called
	maxAll, maxPart int32       // the client's configured limits on fetched bytes
}

// newFetchSize returns a fetchSize with the given memory limits. The caller must then call the method use.
func newFetchSize(all, part int64) *fetchSize {
	return &fetchSize{all: all, part: part, expansion: newExpansion()}
}

// use sets the client, before its first fetch. The client's configured fetch sizes are never exceeded.
func (s *fetchSize) use(client *kgo.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.maxAll = client.OptValue(kgo.FetchMaxBytes).(int32)
	s.maxPart = client.OptValue(kgo.FetchMaxPartitionBytes).(int32)
	s.client = client
	s.update()
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (s *fetchSize) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	s.add(recordbatch.HeaderSize+m.CompressedBytes, m.UncompressedBytes+clientRecord*m.NumRecords)
}

// add records a measurement: a number of fetched bytes, and the memory that they took after decoding.
func (s *fetchSize) add(fetched, memory int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expansion.add(fetched, memory)
	if s.client != nil {
		s.update()
	}
}

// bounds returns how many bytes to request from a broker in total, and per partition. The client must have been set.
func (s *fetchSize) bounds() (all, part int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now()
}

// within returns how many bytes to fetch so that the decoded records fit into the given memory. The result is clamped
// to [least, most].
func (s *fetchSize) within(memory int64, least, most int32) int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.expansion.bytes(max(memory, 1), least, most)
}

func (s *fetchSize) now() (all, part int32) {
	part = s.expansion.bytes(s.part, minFetchBytes, s.maxPart)
	return s.expansion.bytes(s.all, part, s.maxAll), part
}

// update passes the current sizes to the client. s.mu must be held, because the client does not lock.
func (s *fetchSize) update() { s.client.UpdateFetchMaxBytes(s.now()) }
