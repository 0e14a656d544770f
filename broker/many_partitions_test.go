// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// toEach has req, which has one batch, write that to the first n partitions.
func toEach(req *kmsg.ProduceRequest, n int32) *kmsg.ProduceRequest {
	t := &req.Topics[0]
	t.Partitions = slices.Repeat(t.Partitions, int(n))
	for i := range n {
		t.Partitions[i].Partition = i
	}
	return req
}

// fromEach has req, which asks for one partition, ask for the first n.
func fromEach(req *kmsg.FetchRequest, n int32) *kmsg.FetchRequest {
	t := &req.Topics[0]
	t.Partitions = slices.Repeat(t.Partitions, int(n))
	for i := range n {
		t.Partitions[i].Partition = i
	}
	return req
}

func TestOnlyTheLastBatchOfAPartitionThatIsNamedTwiceIsWritten(t *testing.T) {
	c := dial(t, open(t, broker.Config{}))
	mustCreate(c, "t", 2)
	req := toEach(produceRequest(9, -1, "t", topicID{}, 0, batch("first")), 5)
	parts := req.Topics[0].Partitions
	parts[2].Partition, parts[3].Partition, parts[4].Partition, parts[4].Records = 4097, -1, 0, batch("last")
	var got []string
	for _, p := range do[*kmsg.ProduceResponse](c, req).Topics[0].Partitions {
		got = append(got, fmt.Sprintf("%d: %d", p.Partition, p.ErrorCode))
	}
	if want := []string{"1: 0", "4097: 3", "-1: 3", "0: 0"}; !slices.Equal(got, want) {
		t.Errorf("partitions and codes are %q, want %q", got, want)
	}
	if got := readAll(c, "t"); !slices.Equal(got, []string{"last"}) {
		t.Errorf("the partition has %q", got)
	}
}

func TestAReaderOfManyShortBatchesGetsThemFromMemoryAndLeavesNoBuffers(t *testing.T) {
	const partitions, rounds = 100, 20
	reg := prometheus.NewPedanticRegistry()
	b := open(t, broker.Config{Metrics: reg})
	c := dial(t, b)
	mustCreate(c, "t", partitions)
	for round := range rounds {
		value := strings.Repeat(string(rune('a'+round)), 1000)
		for p := range int32(partitions) {
			put(c, p, value)
		}
		n := int32(partitions - round%2) // the memory of one answer serves the next
		parts := do[*kmsg.FetchResponse](c, fromEach(fetchRequest("t", int64(round)), n)).Topics[0].Partitions
		if len(parts) != int(n) {
			t.Fatalf("the answer has %d partitions, want %d", len(parts), n)
		}
		for i, p := range parts {
			if p.Partition != int32(i) || !slices.Equal(values(t, p.RecordBatches, 0), []string{value}) {
				t.Fatalf("round %d: partition %d, in place %d, has other records", round, p.Partition, i)
			}
		}
	}
	s := scrapeOf(t, reg)
	if recent, all := s.value("fetch_recent_bytes_total"), s.value("topic_out_bytes_total", "topic", "t"); recent < 0.85*all || recent >= all {
		t.Errorf("%v of %v bytes came from memory", recent, all)
	}
	if used, _ := b.FrameBuffers(); used != 0 {
		t.Errorf("%d bytes are kept for long frames, and there was none", used)
	}
}

func TestAFetchWaitsForTheCommittedBytesOfAllItsPartitionsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, transactionsConfig(vfs.NewMem()))
		c, reader := dial(t, b), dial(t, b)
		mustCreate(c, "t", 3)
		awaitGroups(c)
		req := fromEach(parkedFetch(0, 2500), 3)
		req.IsolationLevel = 1
		id, value := reader.send(req), strings.Repeat("x", 1000)
		x := newTransactor(c, "tx", 2)
		for _, step := range []func(){func() {}, func() { x.send("t", value) }, func() { put(c, 1, value) }, func() { put(c, 2, value) }} {
			step()
			if synctest.Wait(); b.Waiters("t", 0) != 1 {
				t.Fatal("the fetch was answered before the commit")
			}
		}
		began := time.Now()
		x.end(true)
		for _, p := range reader.receive(req, id).(*kmsg.FetchResponse).Topics[0].Partitions {
			if len(p.RecordBatches) < len(value) || time.Since(began) > time.Minute {
				t.Errorf("partition %d has %d bytes after %v", p.Partition, len(p.RecordBatches), time.Since(began))
			}
		}
	})
}

// heldSyncs is a disk on which the syncs of a topic's segments wait for a value of release each.
type heldSyncs struct {
	topic   atomic.Value // a part of its path
	waiting atomic.Int32
	release chan struct{}
}

func (h *heldSyncs) fault(op vfs.Op) error {
	topic, _ := h.topic.Load().(string)
	if op.Kind != vfs.OpSync || topic == "" || !strings.Contains(op.Path, topic) || !strings.HasSuffix(op.Path, ".log") {
		return nil
	}
	h.waiting.Add(1)
	defer h.waiting.Add(-1)
	<-h.release
	return nil
}

// pass lets n syncs through, and expects as many as are left, up to 32, to wait side by side.
func (h *heldSyncs) pass(t *testing.T, what string, n int32) {
	t.Helper()
	for left := n; left > 0; left-- {
		if synctest.Wait(); h.waiting.Load() != min(left, 32) {
			close(h.release)
			t.Fatalf("%s: %d of %d syncs are under way", what, h.waiting.Load(), left)
		}
		h.release <- struct{}{}
	}
}

func TestTheSyncsOfARequestRunSideBySideOnABoundedNumberOfThreads(t *testing.T) {
	const partitions = 50
	for _, mode := range []broker.FlushMode{broker.FlushOS, broker.FlushBatch} {
		synctest.Test(t, func(t *testing.T) {
			disk := &heldSyncs{release: make(chan struct{})}
			cfg := transactionsConfig(vfs.Faults(vfs.NewMem(), disk.fault))
			cfg.Flush.Mode = mode
			b := open(t, cfg)
			c := dial(t, b)
			disk.topic.Store(topicFolder(mustCreate(c, "t", partitions)))
			awaitGroups(c)
			x := newTransactor(c, "tx", 2)
			write, end := toEach(x.produceRequest("t", "v"), partitions), x.endRequest(true)
			id := c.send(write)
			if mode == broker.FlushBatch {
				disk.pass(t, "records", partitions)
			}
			c.receive(write, id)
			id = c.send(end)
			if synctest.Wait(); b.HighWatermark("t", partitions-1) != 1 {
				t.Error("a marker is shown before the syncs")
			}
			disk.pass(t, "commit", partitions) // of the records, or else of the markers
			disk.topic.Store("")
			x.expect("EndTxn", c.receive(end, id).(*kmsg.EndTxnResponse).ErrorCode)
			synctest.Wait()
			for p := range int32(partitions) {
				if hw := b.HighWatermark("t", p); hw != 2 {
					t.Errorf("partition %d has the high watermark %d", p, hw)
				}
			}
		})
	}
}

func TestAFailedSyncFailsItsPartitionAlone(t *testing.T) {
	const partitions, broken = 50, 41
	var path atomic.Value
	cfg := transactionsConfig(vfs.Faults(vfs.NewMem(), func(op vfs.Op) error {
		if in, _ := path.Load().(string); op.Kind == vfs.OpSync && in != "" && strings.Contains(op.Path, in) {
			return syscall.EIO
		}
		return nil
	}))
	cfg.Flush.Mode = broker.FlushBatch
	b, err := broker.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close() // it reports the failed log
	c := dial(t, b)
	path.Store(fmt.Sprintf("%s/%d/", topicFolder(mustCreate(c, "t", partitions)), broken))
	for _, p := range do[*kmsg.ProduceResponse](c, toEach(produceRequest(9, 1, "t", topicID{}, 0, batch("v")), partitions)).Topics[0].Partitions {
		code, hw := int16(0), int64(1)
		if p.Partition == broken {
			code, hw = kerr.KafkaStorageError.Code, 0
		}
		if got := b.HighWatermark("t", p.Partition); p.ErrorCode != code || got != hw {
			t.Errorf("partition %d has code %d and the high watermark %d", p.Partition, p.ErrorCode, got)
		}
	}
}

func topicFolder(id topicID) string { return fmt.Sprintf("/topics/%x", id[:]) }

func TestAFollowerSyncsManyPartitionsOnFewThreadsBeforeItAcknowledges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, mostThreads = 100, 32
		var mu sync.Mutex
		var running, most int
		synced := map[string]bool{}
		s := newSite(t, 3)
		s.tune = func(id int32, cfg *broker.Config) {
			if id != 2 {
				return
			}
			cfg.Flush.Mode = broker.FlushBatch
			*cfg = cfg.On(vfs.Faults(cfg.Disk(), func(op vfs.Op) error {
				if op.Kind != vfs.OpSync || !strings.HasSuffix(op.Path, ".log") || !strings.Contains(op.Path, "/topics/") {
					return nil
				}
				mu.Lock()
				running++
				most = max(most, running)
				mu.Unlock()
				time.Sleep(10 * time.Millisecond) // the simulated disk's time
				mu.Lock()
				defer mu.Unlock()
				running, synced[op.Path] = running-1, true
				return nil
			}))
		}
		s.start(all3...)
		s.create("t", nil, slices.Repeat([][]int32{{1, 2}}, partitions)...)
		mustProduce(s.at(1), "t", "the follower is there")
		mu.Lock()
		most, synced = 0, map[string]bool{}
		mu.Unlock()
		resp := do[*kmsg.ProduceResponse](s.at(1), toEach(produceRequest(9, -1, "t", topicID{}, 0, batch("a")), partitions))
		for _, p := range resp.Topics[0].Partitions {
			s.must(kerr.ErrorForCode(p.ErrorCode))
		}
		mu.Lock()
		defer mu.Unlock()
		if len(synced) != partitions || most < 2 || most > mostThreads {
			t.Errorf("%d of %d logs were synced, %d at a time; want all, and 2 to %d at a time", len(synced), partitions, most, mostThreads)
		}
	})
}
