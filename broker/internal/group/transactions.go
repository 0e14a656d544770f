// SPDX-License-Identifier: Apache-2.0

package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/millrace/millrace/broker/internal/machine"
)

// transactions holds the pending offsets of open transactions. They are kept apart from the groups, because a group may
// change or be deleted while offsets are pending.
type transactions struct {
	open    map[int64]*transaction // by producer id
	waiting map[groupPartition]int // number of open transactions with an offset for each partition
	count   uint64                 // number of transaction markers applied so far
	ended   map[int64]uint64       // by producer id: the number of the producer's last marker
	floor   uint64                 // replaces the numbers that were lost when that map was last cleared
}

// A transaction is the open transaction of a producer.
type transaction struct {
	epoch   int16
	offsets map[groupPartition]committed
}

// A groupPartition is a partition for which a group commits an offset.
type groupPartition struct {
	group string
	topicPartition
}

// maxEnded limits the size of transactions.ended.
const maxEnded = 10_000

// ticket returns a number that changes whenever a transaction of the producer ends. Comparing tickets detects a
// transaction that ends after [Verify] but before its offsets are stored.
func (ts *transactions) ticket(producer int64) uint64 { return max(ts.floor, ts.ended[producer]) + 1 }

// hold keeps an offset until the transaction ends.
func (ts *transactions) hold(txn *machine.Transaction, at groupPartition, o committed) {
	t := ts.open[txn.ProducerID]
	if t == nil {
		t = &transaction{offsets: make(map[groupPartition]committed)}
		if ts.open == nil {
			ts.open, ts.waiting = make(map[int64]*transaction), make(map[groupPartition]int)
		}
		ts.open[txn.ProducerID] = t
	}
	t.epoch = txn.ProducerEpoch
	if _, ok := t.offsets[at]; !ok {
		ts.waiting[at]++
	}
	t.offsets[at] = o
}

// drop removes a partition's pending offsets from all transactions, because the topic or the group was deleted.
func (ts *transactions) drop(at groupPartition) {
	if ts.waiting[at] == 0 {
		return
	}
	delete(ts.waiting, at)
	for _, t := range ts.open {
		delete(t.offsets, at)
	}
}

// pendingWhere returns, sorted, the partitions that have pending offsets and satisfy the predicate.
func (ts *transactions) pendingWhere(keep func(groupPartition) bool) []groupPartition {
	var all []groupPartition
	for at := range ts.waiting {
		if keep(at) {
			all = append(all, at)
		}
	}
	slices.SortFunc(all, func(a, b groupPartition) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	return all
}

// holds reports whether a group has pending offsets.
func (ts *transactions) holds(group string) bool {
	for at := range ts.waiting {
		if at.group == group {
			return true
		}
	}
	return false
}

// endTransaction applies a marker. On commit, the transaction's offsets take effect, unless an offset was overwritten
// or deleted in the meantime.
func (c *core) endTransaction(producer int64, commit bool) {
	ts := &c.transactions
	ts.count++
	if len(ts.ended) >= maxEnded || ts.ended == nil {
		ts.ended, ts.floor = make(map[int64]uint64), ts.count
	}
	ts.ended[producer] = ts.count
	t := ts.open[producer]
	if t == nil {
		return
	}
	delete(ts.open, producer)
	for at, o := range t.offsets {
		if ts.waiting[at]--; ts.waiting[at] == 0 {
			delete(ts.waiting, at)
		}
		g := c.groups[at.group]
		if g == nil && commit {
			g = c.create(at.group)
		}
		if commit && o.order > g.offsets[at.topicPartition].order {
			g.offsets[at.topicPartition] = o
		}
	}
	for at := range t.offsets {
		if g := c.groups[at.group]; g != nil {
			c.dropIfGone(g)
		}
	}
}

// An endEvent is the marker of a transaction in which offsets were committed. Its reply is errNone.
type endEvent struct {
	token token
	txn   machine.Transaction // txn.End is set
}

func (e endEvent) apply(c *core) {
	t := c.transactions.open[e.txn.ProducerID]
	if t != nil && e.txn.ProducerEpoch < t.epoch {
		c.reply(nil, e.token, errInvalidProducerEpoch)
		return
	}
	if t != nil {
		c.emitTransaction(t, Record{Transaction: &e.txn})
	}
	c.endTransaction(e.txn.ProducerID, e.txn.End.Commit)
	c.reply(nil, e.token, errNone)
}

// emitTransaction queues r for the log. Replies about any group with offsets in t will wait until r is committed.
func (c *core) emitTransaction(t *transaction, r Record) {
	c.seq++
	for at := range maps.Keys(t.offsets) {
		if g := c.groups[at.group]; g != nil {
			g.lastSeq = c.seq
		}
	}
	c.fx.records = append(c.fx.records, r)
}

// replayEntry applies one entry of the log: see [core.replay].
func (c *core) replayEntry(e machine.Entry) error {
	c.txn = e.Transaction
	defer func() { c.txn = nil }()
	if e.Transaction != nil && e.Transaction.End != nil {
		c.endTransaction(e.Transaction.ProducerID, e.Transaction.End.Commit)
		return nil
	}
	return c.replay(e.Key, e.Value)
}
