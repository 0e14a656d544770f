// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

// A transactor is a producer with a transactional id, of version 1 or 2 of transactions.
type transactor struct {
	c       *client
	id      string
	version int
	pid     int64
	epoch   int16
	seq     map[string]int32 // by topic
	when    string           // for the text of a failure
}

func newTransactor(c *client, id string, version int) *transactor {
	c.t.Helper()
	req := withVersion(kmsg.NewPtrInitProducerIDRequest(), 4)
	req.TransactionalID, req.TransactionTimeoutMillis = &id, 60_000
	resp := do[*kmsg.InitProducerIDResponse](c, req)
	if resp.ErrorCode != 0 {
		c.t.Fatalf("InitProducerId: %v", kerr.ErrorForCode(resp.ErrorCode))
	}
	return &transactor{c: c, id: id, version: version, pid: resp.ProducerID, epoch: resp.ProducerEpoch, seq: map[string]int32{}}
}

// send produces a value to partition 0 of a topic, as part of the transaction.
func (x *transactor) send(topic, value string) {
	x.c.t.Helper()
	if x.version == 1 {
		req := withVersion(kmsg.NewPtrAddPartitionsToTxnRequest(), 3)
		req.TransactionalID, req.ProducerID, req.ProducerEpoch = x.id, x.pid, x.epoch
		req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}}
		x.expect("AddPartitionsToTxn", do[*kmsg.AddPartitionsToTxnResponse](x.c, req).Topics[0].Partitions[0].ErrorCode)
	}
	p := do[*kmsg.ProduceResponse](x.c, x.produceRequest(topic, value)).Topics[0].Partitions[0]
	x.seq[topic]++
	x.expect("Produce "+deref(p.ErrorMessage), p.ErrorCode)
}

// commitOffset commits an offset of partition 0 of a topic, as part of the transaction.
func (x *transactor) commitOffset(group, topic string, offset int64) {
	x.c.t.Helper()
	if x.version == 1 {
		req := withVersion(kmsg.NewPtrAddOffsetsToTxnRequest(), 3)
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.id, x.pid, x.epoch, group
		x.expect("AddOffsetsToTxn", do[*kmsg.AddOffsetsToTxnResponse](x.c, req).ErrorCode)
	}
	x.expect("TxnOffsetCommit", do[*kmsg.TxnOffsetCommitResponse](x.c, x.offsetRequest(group, topic, offset)).Topics[0].Partitions[0].ErrorCode)
}

// offsetRequest is what commitOffset sends.
func (x *transactor) offsetRequest(group, topic string, offset int64) *kmsg.TxnOffsetCommitRequest {
	req := withVersion(kmsg.NewPtrTxnOffsetCommitRequest(), 5)
	if x.version == 1 {
		req.Version = 4
	}
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Generation = x.id, x.pid, x.epoch, group, -1
	rt := kmsg.NewTxnOffsetCommitRequestTopic()
	rt.Topic = topic
	rt.Partitions = []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}
	req.Topics = append(req.Topics, rt)
	return req
}

func (x *transactor) end(commit bool) {
	x.c.t.Helper()
	resp := do[*kmsg.EndTxnResponse](x.c, x.endRequest(commit))
	x.expect("EndTxn", resp.ErrorCode)
	if x.version == 2 {
		x.pid, x.epoch, x.seq = resp.ProducerID, resp.ProducerEpoch, map[string]int32{}
	}
}

func (x *transactor) expect(what string, code int16) {
	x.c.t.Helper()
	if code != 0 {
		x.c.t.Fatalf("%s%s of %s: %v", x.when, what, x.id, kerr.ErrorForCode(code))
	}
}

// transactional sets the bit of a batch.
func transactional(b []byte) []byte {
	return edit(b, func(b []byte) { b[22] |= 1 << 4 })
}

// committedValues reads partition 0 of a topic as consumers do that read what is committed only, and whether there is
// something behind that they can't reach.
func committedValues(c *client, topic string) (all []string, stuck bool) {
	c.t.Helper()
	for at := int64(0); ; {
		req := fetchRequest(topic, at)
		req.IsolationLevel = 1
		p := do[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0]
		if p.ErrorCode != 0 {
			c.t.Fatalf("fetch %q at %d: code %d", topic, at, p.ErrorCode)
		}
		if len(p.RecordBatches) == 0 {
			return all, p.LastStableOffset != p.HighWatermark
		}
		void := map[int64]bool{}
		for data := p.RecordBatches; len(data) > 0; {
			h, err := seglog.ParseHeader(data)
			if err != nil {
				c.t.Fatal(err)
			}
			for len(p.AbortedTransactions) > 0 && p.AbortedTransactions[0].FirstOffset <= h.LastOffset() {
				void[p.AbortedTransactions[0].ProducerID] = true
				p.AbortedTransactions = p.AbortedTransactions[1:]
			}
			switch {
			case h.Control():
				if m, ok := seglog.ParseMarker(&h, data[:h.Length]); ok && !m.Commit {
					delete(void, h.ProducerID)
				}
			case !void[h.ProducerID]:
				all = append(all, values(c.t, data[:h.Length], at)...)
			}
			at, data = h.NextOffset(), data[h.Length:]
		}
	}
}

// stableOffset is that of partition 0 of a topic, -1 if there is none.
func stableOffset(c *client, group, topic string) int64 {
	c.t.Helper()
	awaitGroups(c)
	req := withVersion(kmsg.NewPtrOffsetFetchRequest(), 7)
	req.Group, req.RequireStable = group, true
	rt := kmsg.NewOffsetFetchRequestTopic()
	rt.Topic, rt.Partitions = topic, []int32{0}
	req.Topics = append(req.Topics, rt)
	p := do[*kmsg.OffsetFetchResponse](c, req).Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		c.t.Fatalf("offset of %s: %v", group, kerr.ErrorForCode(p.ErrorCode))
	}
	return p.Offset
}

// TestPowerCutTearsNoTransaction lets the power fail at each effect of a disk that was only flushed where the broker says
// so. Each transaction is there in all of its partitions and with its offsets, or in none; all that a client was told to
// be committed is there, and nothing of an aborted one. None stays open, and the next one can begin.
// The same holds if the broker is killed at that effect, and the power fails during or after its restart.
func TestPowerCutTearsNoTransaction(t *testing.T) {
	const effects = 1000 // more than the script has
	seeds, step := testkit.Size(1, 1, 20), testkit.Size(11, 3, 1)
	for _, seed := range testkit.Seeds(t, seeds) {
		for version := 1; version <= 2; version++ {
			for at := 1; at < effects; at += step {
				killed, told, done := transactionScript(t, version, at)
				if done {
					break
				}
				when, rng := fmt.Sprintf("seed %d, version %d, effect %d", seed, version, at), rand.New(rand.NewPCG(seed, uint64(at)))
				checkTransactions(t, when+", power cut", killed.Crash(rng), told)
				var read []string
				var after *vfs.CrashMem
				during := crashWithin(killed, rng, func() { read, after = readAfterRestart(t, killed) })
				checkTransactions(t, when+", kill, power cut in the restart", during, told)
				checkTransactions(t, when+", kill, power cut after a read", after.Crash(rng), read)
			}
		}
	}
}

// readAfterRestart returns the committed values that a restart finds, and the disk as it is when they have been read.
func readAfterRestart(t *testing.T, disk *vfs.CrashMem) ([]string, *vfs.CrashMem) {
	t.Helper()
	b, err := broker.Open(context.Background(), transactionsConfig(disk))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	c := dial(t, b)
	create(c, "a", 1) // it may be there
	newTransactor(c, "tx", 2)
	read, _ := committedValues(c, "a")
	return read, disk.Kill()
}

// transactionsConfig has the weakest flush policy: transactions must not depend on it.
func transactionsConfig(fsys vfs.FS) broker.Config {
	return broker.Config{Dir: "/d", OffsetsPartitions: 1, TransactionPartitions: 1, Logger: quiet, Flush: broker.FlushPolicy{Mode: broker.FlushOS}}.On(fsys)
}

// transactionScript runs six transactions and returns the disk as a kill at the given effect leaves it, with those
// that clients had been told to be committed by then. done is true if it ended before.
func transactionScript(t *testing.T, version, at int) (killed *vfs.CrashMem, told []string, done bool) {
	mem := vfs.NewCrashMem()
	var mu sync.Mutex
	var committed []string
	mem.OnEffect(func(n int) {
		if n == at {
			mu.Lock()
			defer mu.Unlock()
			killed, told = mem.Kill(), slices.Clone(committed)
		}
	})
	b, err := broker.Open(context.Background(), transactionsConfig(mem))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	c := dial(t, b)
	mustCreate(c, "a", 1)
	mustCreate(c, "b", 1)
	awaitGroups(c)
	x := newTransactor(c, "tx", version)
	for i := range 6 {
		value := fmt.Sprintf("%d", i)
		if i%3 == 1 {
			value += " aborted"
		}
		if version == 2 && i%2 == 0 {
			x.end(false) // of nothing: it has a new epoch for the next one
		}
		x.send("a", value)
		x.send("b", value)
		x.commitOffset("g", "a", int64(i+1))
		x.end(i%3 != 1)
		mu.Lock()
		if i%3 != 1 {
			committed = append(committed, value)
		}
		mu.Unlock()
	}
	mu.Lock()
	defer mu.Unlock()
	return killed, told, killed == nil
}

func checkTransactions(t *testing.T, when string, disk *vfs.CrashMem, told []string) {
	t.Helper()
	b, err := broker.Open(context.Background(), transactionsConfig(disk))
	if err != nil {
		t.Fatalf("%s: %v", when, err)
	}
	defer b.Close()
	c := dial(t, b)
	for _, topic := range []string{"a", "b"} {
		create(c, topic, 1) // it may be there
	}
	x := newTransactor(c, "tx", 2) // answered once what the crash has left is settled
	x.when = when + ": "
	before, _ := committedValues(c, "a")
	offset := int64(-1)
	if len(before) > 0 {
		offset = int64(before[len(before)-1][0]-'0') + 1
	}
	if got := stableOffset(c, "g", "a"); got != offset {
		t.Errorf("%s: committed offset %d after values %q, want %d", when, got, before, offset)
	}
	x.send("a", "new")
	x.send("b", "new")
	x.commitOffset("g", "a", 100)
	x.end(true)
	a, stuck := committedValues(c, "a")
	if stuck {
		t.Errorf("%s: readers of a are stuck", when)
	}
	other, stuck := committedValues(c, "b")
	if stuck || !slices.Equal(a, other) {
		t.Errorf("%s: a has %q, b %q (stuck: %v)", when, a, other, stuck)
	}
	if n := len(told); len(a) < n+1 || !slices.Equal(a[:n], told) || a[len(a)-1] != "new" {
		t.Errorf("%s: read %q, but %q are committed, and new", when, a, told)
	}
	for _, v := range a {
		if len(v) > 3 {
			t.Errorf("%s: read %q", when, v)
		}
	}
	if got := stableOffset(c, "g", "a"); got != 100 {
		t.Errorf("%s: committed offset %d, want 100", when, got)
	}
}
