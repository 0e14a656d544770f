// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var compareAll = cmp.AllowUnexported(transaction{}, producer{}, markedCommit{})

// examples are transactions in several states.
func examples() []*transaction {
	at := func(topic string, i int32) Partition { return Partition{topic, i} }
	fresh := newTransaction("fresh")
	fresh.owner, fresh.timeout, fresh.updated = producer{7, 0}, time.Minute, 5
	open := newTransaction("open")
	open.owner, open.previous, open.timeout, open.state, open.started, open.version = producer{7, 3}, producer{7, 2}, time.Second, Ongoing, 12, 2
	open.partitions = map[Partition]bool{at("b", 0): true, at("a", 2): true, at("a", 1): true}
	open.unsettled = &markedCommit{by: producer{7, 2}, places: []Place{{at("a", 1), 100}, {at("c", 0), 7}}}
	ending := newTransaction("ending")
	ending.owner, ending.next, ending.state, ending.started = producer{8, 32767}, 9, PrepareCommit, 1
	ending.partitions, ending.ends = map[Partition]bool{at("a", 0): true, at("b", 0): true}, []int64{5, 6}
	all := []*transaction{fresh, open, ending}
	for _, t := range all {
		t.synced = t.owner
	}
	return all
}

func TestTransactionsComeBackFromTheirRecords(t *testing.T) {
	for _, want := range examples() {
		c := newCore(Config{})
		r := want.record()
		if err := c.replay(r.Key, r.Value); err != nil {
			t.Fatalf("%s: %v", want.id, err)
		}
		if diff := cmp.Diff(want, c.byID[want.id], compareAll); diff != "" {
			t.Errorf("%s (-written +read): %s", want.id, diff)
		}
	}
}

// Kafka's own records have none of our tagged fields.
func TestRecordsOfKafkaAreRead(t *testing.T) {
	v := kmsg.TxnMetadataValue{ProducerID: 5, ProducerEpoch: 2, TimeoutMillis: 1000, State: kmsg.TransactionStateOngoing, StartTimestamp: 9}
	v.Topics = []kmsg.TxnMetadataValueTopic{{Topic: "a", Partitions: []int32{3}}}
	c := newCore(Config{})
	if err := c.replay(tombstone("x").Key, v.AppendTo(nil)); err != nil {
		t.Fatal(err)
	}
	if x := c.byID["x"]; x.owner != (producer{5, 2}) || x.state != Ongoing || !x.partitions[Partition{"a", 3}] || x.timeout != time.Second {
		t.Errorf("read %+v", x)
	}
	if err := c.replay(tombstone("x").Key, nil); err != nil || c.byID["x"] != nil {
		t.Errorf("after the tombstone: %v, %+v", err, c.byID["x"])
	}
}

// FuzzRecords replays any record: it is read or refused, and what is read can be written.
func FuzzRecords(f *testing.F) {
	for _, t := range examples() {
		r := t.record()
		f.Add(r.Key, r.Value)
	}
	f.Add([]byte{0, 0}, []byte{0, 1})
	f.Fuzz(func(t *testing.T, key, value []byte) {
		c := newCore(Config{})
		if c.replay(key, value) != nil {
			return
		}
		for _, x := range c.byID {
			again := newCore(Config{})
			r := x.record()
			if err := again.replay(r.Key, r.Value); err != nil {
				t.Fatalf("what was read can't be read again: %v", err)
			}
		}
	})
}
