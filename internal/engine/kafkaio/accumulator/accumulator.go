// SPDX-License-Identifier: Apache-2.0

// Package accumulator decides what a producer sends, and when, like the Java client's RecordAccumulator. It is a state
// machine that starts no goroutine, reads no clock and does no I/O. A producer of package kafkaio appends records, and
// its sender goroutine takes requests out.
//
//	Queue -> (HasRoom, Begin -> Add) for each record
//	Take -> a request to a broker -> Remove, Retry or Replace for each batch -> Returned
//
// A batch is open while it accepts records, and sealed afterwards. Between Lend and Reclaim an open batch is lent: the
// appending goroutine adds records to it without a lock (lend.go). SealAll, Cut and Amend must not be called during
// that time.
//
// A transactional producer calls Cut at the end of each transaction. Later records wait until Release, which is called
// once the cluster has committed that transaction.
package accumulator

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/debug/mutant"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/bufpool"
)

const (
	// requestBytes limits the total size of the batches in a request, unless a single batch is larger.
	requestBytes = 8 << 20
	// maxRequests is the most requests in flight to one broker.
	maxRequests = 5
	// maxFreeBatches limits the acknowledged batches that are kept for reuse.
	maxFreeBatches = 16 << 10

	// MinBatchBytes is the lowest allowed batch size limit.
	MinBatchBytes = 512
)

// An Accumulator holds a producer's unacknowledged records. Only one batch per partition is in flight at a time, so no
// batch overtakes one that must be retried. Records that are appended in the meantime go into the next batch. The
// methods of an Accumulator and its queues must not be called concurrently.
type Accumulator struct {
	// Hurry makes batches be sent before they are full or due.
	Hurry bool

	linger   time.Duration
	queues   map[assign.Partition]*PartitionQueue
	active   []*PartitionQueue // queues with a batch to send and none in flight
	lent     []*PartitionQueue // queues whose open batch is lent
	requests map[int32]int     // requests in flight, by broker
	lingered []int32           // brokers with a batch that is due; scratch for Take
	free     []*Batch          // batches to reuse

	cutShort time.Time // set by EndLinger: batches that are due by this time are sent now
	nextIdle time.Time // Idle does nothing before this time

	cuts, releases int // calls of Cut and of Release: transactions that were ended, and committed
}

// A PartitionQueue holds the batches for one partition.
type PartitionQueue struct {
	partition assign.Partition
	limit     int // of a batch, in bytes
	open      *Batch
	sealed    []*Batch // the batches that precede the open one, in order
	lastBytes int      // of the batch that was sealed last
	inFlight  bool     // sealed[0] is in flight
	active    bool     // listed in Accumulator.active
	sequence  int32    // of the next batch's first record

	onLoan  bool // the open batch is lent
	overdue bool // Take has skipped the open batch only because it was lent
	loan    loan // used only by the appending goroutine
}

// A Request holds batches for one broker, at most one per partition.
type Request struct {
	Node    int32 // -1: the leaders are unknown
	Batches []*Batch

	bytes int
}

// New returns an empty accumulator. A batch that is not full waits up to linger for more records.
func New(linger time.Duration) *Accumulator {
	return &Accumulator{linger: linger, queues: map[assign.Partition]*PartitionQueue{}, requests: map[int32]int{}}
}

// Queue returns the queue of a partition, whose batches may have up to limit bytes.
func (o *Accumulator) Queue(p assign.Partition, limit int) *PartitionQueue {
	q := o.queues[p]
	if q == nil {
		q = &PartitionQueue{partition: p, limit: limit}
		o.queues[p] = q
	}
	return q
}

// HasRoom reports whether the queue has an open batch with space for a record of size bytes. If not, the caller must
// call Begin before Add.
func (q *PartitionQueue) HasRoom(size int) bool {
	return q.open != nil && q.open.builder.Len()+size <= q.limit
}

// InFlight reports whether a batch of the queue is in a request. Take skips the queue until that request has returned.
func (q *PartitionQueue) InFlight() bool { return q.inFlight }

// Begin opens a new batch, and returns the time at which it is due to be sent unless it fills up earlier. expected is
// roughly how many bytes will follow immediately, or 0 if unknown. full reports whether sealed batches precede the new
// one.
func (o *Accumulator) Begin(q *PartitionQueue, f *AckGroup, now time.Time, expected int64) (due time.Time, full bool) {
	room := int(min(expected, int64(q.limit), bufpool.Most))
	q.seal()
	if room == 0 && len(q.sealed) > 0 { // the queue is busy, so this batch is likely to be as long as the last
		room = q.lastBytes
	}
	q.open = o.batch(q, f)
	q.open.builder.Reserve(room)
	q.open.due = now.Add(o.linger)
	o.activate(q)
	return q.open.due, len(q.sealed) > 0
}

// Add appends a record of at most size bytes to the open batch. It copies key, value and headers.
func (q *PartitionQueue) Add(d Destination, size int, key, value []byte, timestamp int64, headers []plan.Header) {
	q.open.Cost += int64(size)
	q.open.add(d, key, value, timestamp, headers)
}

// batch returns an empty batch.
func (o *Accumulator) batch(q *PartitionQueue, f *AckGroup) *Batch {
	var b *Batch
	if n := len(o.free); n > 0 {
		b, o.free = o.free[n-1], o.free[:n-1]
	} else {
		b = &Batch{}
	}
	b.queue, b.Acks, b.transaction = q, f, o.cuts
	f.Add()
	return b
}

// activate makes Take consider a queue, unless the queue has a batch in flight.
func (o *Accumulator) activate(q *PartitionQueue) {
	if !q.active && !q.inFlight {
		q.active = true
		o.active = append(o.active, q)
	}
}

// seal closes the open batch to further records.
func (q *PartitionQueue) seal() {
	if q.open != nil {
		q.sealed, q.lastBytes = append(q.sealed, q.open), q.open.builder.Len()
		q.open, q.overdue = nil, false
	}
}

// SealAll seals all open batches, so that they are sent without later records. It reports whether any batch is
// unacknowledged.
func (o *Accumulator) SealAll() bool {
	some := len(o.active) > 0
	for _, q := range o.queues {
		q.seal()
		some = some || q.inFlight
	}
	return some
}

// EndLinger makes all batches due. It reports whether Take may have a request now. The batches stay open, so a batch
// that waits for an earlier request still accepts records.
func (o *Accumulator) EndLinger(now time.Time) bool {
	o.cutShort = now.Add(o.linger)
	return len(o.active) > 0
}

// Idle is called when the producer has run out of records. It calls EndLinger, but on average at most once per linger
// time.
func (o *Accumulator) Idle(now time.Time) bool {
	if o.linger == 0 || now.Before(o.nextIdle) {
		return false
	}
	if earliest := now.Add(-o.linger / 2); o.nextIdle.Before(earliest) { // a call may be half a linger early
		o.nextIdle = earliest
	}
	o.nextIdle = o.nextIdle.Add(o.linger)
	return o.EndLinger(now)
}

// sendAt returns when the first batch of an active queue may be sent.
func (o *Accumulator) sendAt(q *PartitionQueue) time.Time {
	switch {
	case len(q.sealed) > 0:
		return q.sealed[0].retryAt
	case o.Hurry, !q.open.due.After(o.cutShort):
		return time.Time{}
	}
	return q.open.due
}

// Take returns the requests to send now. They count as in flight until Returned is called. The function leader returns
// the broker that leads a partition. The sender calls Take again after each event, and also at the returned time next,
// unless that is zero.
//
// When a batch has lingered long enough, its request also takes the other batches for that broker. Otherwise each
// partition would become due at a different time, and need a request of its own.
func (o *Accumulator) Take(now time.Time, leader func(assign.Partition) int32) (out []*Request, next time.Time) {
	o.lingered = o.lingered[:0]
	for _, q := range o.active {
		if len(q.sealed) == 0 && !o.held(q) && !q.open.due.After(now) {
			if node := leader(q.partition); !slices.Contains(o.lingered, node) {
				o.lingered = append(o.lingered, node)
			}
		}
	}
	o.active = slices.DeleteFunc(o.active, func(q *PartitionQueue) (sent bool) {
		open := len(q.sealed) == 0
		along := open && len(o.lingered) > 0 && slices.Contains(o.lingered, leader(q.partition))
		switch at := o.sendAt(q); {
		case o.held(q):
		case at.After(now) && !along:
			if next.IsZero() || at.Before(next) {
				next = at
			}
		case open && q.onLoan:
			q.overdue = true
		default:
			return o.send(&out, q, leader(q.partition)) // if false, it is sent after a request has returned
		}
		return false
	})
	return out, next
}

// held reports whether the first batch of an active queue waits for the commit of an earlier transaction.
func (o *Accumulator) held(q *PartitionQueue) bool {
	return q.first().transaction > o.releases && !mutant.On(mutant.SendBeforeCommit)
}

// send adds the first batch of a queue to a request. It returns false if the broker has too many requests in flight.
func (o *Accumulator) send(out *[]*Request, q *PartitionQueue, node int32) bool {
	size := q.first().builder.Len()
	i := slices.IndexFunc(*out, func(r *Request) bool {
		return r.Node == node && (node < 0 || r.bytes+size <= requestBytes)
	})
	if i < 0 {
		if node >= 0 && o.requests[node] >= maxRequests {
			return false
		}
		o.requests[node]++
		i = len(*out)
		*out = append(*out, &Request{Node: node})
	}
	if len(q.sealed) == 0 {
		q.seal()
	}
	b := q.sealed[0]
	if !b.numbered {
		b.sequence, b.numbered = q.sequence, true
		q.sequence = sequenceAfter(q.sequence, b.builder.Records())
	}
	q.inFlight, q.active = true, false
	r := (*out)[i]
	r.Batches = append(r.Batches, b)
	r.bytes += size
	return true
}

// first returns the batch that is sent next.
func (q *PartitionQueue) first() *Batch {
	if len(q.sealed) > 0 {
		return q.sealed[0]
	}
	return q.open
}

// Returned ends a request. The caller first calls Remove, Retry or Replace for each batch. A batch for which it calls
// none of them is sent again immediately.
func (o *Accumulator) Returned(r *Request) {
	o.requests[r.Node]--
	for _, b := range r.Batches {
		q := b.queue
		q.inFlight = false
		if q.open != nil || len(q.sealed) > 0 {
			o.activate(q)
		}
	}
}

// Remove removes a batch that was in flight, because it is acknowledged or has failed.
func (o *Accumulator) Remove(b *Batch) { b.queue.sealed = slices.Delete(b.queue.sealed, 0, 1) }

// Retry schedules a batch that was in flight to be sent again, not before the given time.
func (o *Accumulator) Retry(b *Batch, at time.Time) {
	b.Tries++
	b.retryAt = at
}

// Replace replaces a batch that the broker has rejected with batches of the given records. They reuse its sequence
// numbers, which the broker has not accepted.
func (o *Accumulator) Replace(old *Batch, records [][]Record) {
	q := old.queue
	if len(records) > 1 { // lower the limit, so that later batches need not be halved too
		q.limit = max(min(q.limit, old.builder.Len()/2), MinBatchBytes)
	}
	made := make([]*Batch, len(records))
	for i, part := range records {
		b := o.batch(q, old.Acks)
		b.transaction = old.transaction
		for _, r := range part {
			b.add(r.Dest, r.Raw.Key, r.Raw.Value, r.Raw.Timestamp, r.Raw.Headers)
		}
		made[i] = b
	}
	if len(made) > 0 {
		made[0].Cost, old.Cost = old.Cost, 0
	}
	q.sealed = slices.Replace(q.sealed, 0, 1, made...)
	q.sequence = old.sequence
}

// Drop removes and returns all batches that are neither in flight nor lent.
func (o *Accumulator) Drop() []*Batch {
	var gone []*Batch
	for _, q := range o.queues {
		if !q.onLoan {
			q.seal()
		}
		keep := 0
		if q.inFlight {
			keep = 1
		}
		gone = append(gone, q.sealed[keep:]...)
		q.sealed = slices.Delete(q.sealed, keep, len(q.sealed))
		q.active = false
	}
	o.active = nil
	return gone
}

// Recycle keeps a batch for reuse, unless enough are kept already. The batch must have been removed, and its request
// must have returned.
func (o *Accumulator) Recycle(b *Batch) {
	if b.reset(); len(o.free) < maxFreeBatches {
		o.free = append(o.free, b)
	}
}

// sequenceAfter adds records to a sequence number. As in Kafka, the highest int32 is followed by 0.
func sequenceAfter(sequence, records int32) int32 {
	return int32((int64(sequence) + int64(records)) & 0x7fffffff)
}
