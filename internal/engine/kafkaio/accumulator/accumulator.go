// SPDX-License-Identifier: Apache-2.0

// Package accumulator decides what a lane sends, and when. It starts no goroutine, reads no clock and does
// no I/O: a lane of link's appends records to it, and its sender takes requests out.
//
//	Queue -> (HasRoom, Begin -> Add) for each record
//	Take -> a request to a broker -> for each batch of it Remove, Retry or Replace -> Returned
//
// Between Lend and Reclaim, records are added without a lock (loan.go). SealAll, Cut and Amend may not be called then.
//
// A lane of transactions calls Cut at the end of each one. What is appended from then on waits until Release, when
// the cluster has committed the one before.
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
	// requestBytes bounds the batches of a request, unless a single one is larger.
	requestBytes = 8 << 20
	// maxRequests is how many requests may be under way to a broker.
	maxRequests = 5
	// mostFree bounds the acknowledged batches that are kept for new ones.
	mostFree = 16 << 10

	// MinBatchBytes is the least limit of a batch.
	MinBatchBytes = 512
)

// An Accumulator holds what a lane has appended and no broker has acknowledged. One batch of each partition is
// under way at a time, so nothing overtakes a batch that has to be sent again. Records that are appended
// meanwhile go into the next one. The methods of an Outbox and its queues may not be called concurrently.
type Accumulator struct {
	// Hurry has batches sent before they are full or due.
	Hurry bool

	linger   time.Duration
	queues   map[assign.Partition]*PartitionQueue
	active   []*PartitionQueue // that have a batch to be sent, and none under way
	lent     []*PartitionQueue // that are on loan
	requests map[int32]int     // under way, by broker
	lingered []int32           // brokers; reused by Take
	free     []*Batch          // to be filled again

	cutShort time.Time // batches that are due by then linger no more
	nextIdle time.Time // Idle does nothing before

	cuts, releases int // transactions that were cut, and of these the committed ones
}

// A PartitionQueue holds the batches for one partition.
type PartitionQueue struct {
	partition assign.Partition
	limit     int // of a batch, in bytes
	open      *Batch
	sealed    []*Batch // before open, in order
	lastBytes int      // of the batch that was sealed last
	underWay  bool     // the first of sealed is
	active    bool     // in Outbox.active
	sequence  int32    // of the next batch's first record

	onLoan  bool // open is lent
	overdue bool // and Take would have sent it
	loan    loan // belongs to the goroutine that appends
}

// A Request is batches that one broker leads, one of each partition at most.
type Request struct {
	Node    int32 // -1: leaders are not known
	Batches []*Batch

	bytes int
}

// New makes an outbox. A batch that is not full waits for more records as long as linger.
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

// HasRoom reports whether the last batch has records and room for another one of size bytes. If not, Begin is
// called before Add.
func (q *PartitionQueue) HasRoom(size int) bool {
	return q.open != nil && q.open.builder.Len()+size <= q.limit
}

// UnderWay reports whether a batch of the queue is in a request. Take leaves the queue out until that has returned.
func (q *PartitionQueue) UnderWay() bool { return q.underWay }

// Begin begins a batch, which is sent at due if it is not full before. expected is about how many bytes
// follow at once, 0 if that is unknown. full reports whether there are batches before it.
func (o *Accumulator) Begin(q *PartitionQueue, f *Flight, now time.Time, expected int64) (due time.Time, full bool) {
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

// Add appends a record of at most size bytes to the last batch. It copies key, value and headers.
func (q *PartitionQueue) Add(d Destination, size int, key, value []byte, timestamp int64, headers []plan.Header) {
	q.open.Cost += int64(size)
	q.open.add(d, key, value, timestamp, headers)
}

// batch returns an empty batch.
func (o *Accumulator) batch(q *PartitionQueue, f *Flight) *Batch {
	var b *Batch
	if n := len(o.free); n > 0 {
		b, o.free = o.free[n-1], o.free[:n-1]
	} else {
		b = &Batch{}
	}
	b.queue, b.Flight, b.transaction = q, f, o.cuts
	f.Add()
	return b
}

// activate has Take look at a queue, unless a batch of it is under way.
func (o *Accumulator) activate(q *PartitionQueue) {
	if !q.active && !q.underWay {
		q.active = true
		o.active = append(o.active, q)
	}
}

// seal ends the open batch.
func (q *PartitionQueue) seal() {
	if q.open != nil {
		q.sealed, q.lastBytes = append(q.sealed, q.open), q.open.builder.Len()
		q.open, q.overdue = nil, false
	}
}

// SealAll ends all batches: they are sent without what is appended from now on. It reports whether there is
// anything that is not acknowledged.
func (o *Accumulator) SealAll() bool {
	some := len(o.active) > 0
	for _, q := range o.queues {
		q.seal()
		some = some || q.underWay
	}
	return some
}

// EndLinger ends the lingering of all batches. It reports whether Take may have a request now. The batches stay open:
// one that waits for a request to return still takes records.
func (o *Accumulator) EndLinger(now time.Time) bool {
	o.cutShort = now.Add(o.linger)
	return len(o.active) > 0
}

// Idle is EndLinger, on average at most once per linger.
func (o *Accumulator) Idle(now time.Time) bool {
	if o.linger == 0 || now.Before(o.nextIdle) {
		return false
	}
	if earliest := now.Add(-o.linger / 2); o.nextIdle.Before(earliest) { // calls a linger apart may each be a little early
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

// Take returns the requests to be sent now, to the brokers that leader names. They are under way until Returned.
// The lane calls it again at next, if that is not zero, and after each event.
//
// When a batch has lingered, its request takes along the other batches for that broker. Else each partition would keep
// a rhythm of its own, and cost a request per linger.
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
			return o.send(&out, q, leader(q.partition)) // or else when a request has returned
		}
		return false
	})
	return out, next
}

// held reports whether the first batch of an active queue waits for the commit of an earlier transaction.
func (o *Accumulator) held(q *PartitionQueue) bool {
	return q.first().transaction > o.releases && !mutant.On(mutant.SendBeforeCommit)
}

// send puts the first batch of a queue into a request. It returns false if too many are under way to the broker.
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
	q.underWay, q.active = true, false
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

// Returned ends a request. Before it, Remove, Retry or Replace is called for each batch; one for which none was
// called is sent again at once.
func (o *Accumulator) Returned(r *Request) {
	o.requests[r.Node]--
	for _, b := range r.Batches {
		q := b.queue
		q.underWay = false
		if q.open != nil || len(q.sealed) > 0 {
			o.activate(q)
		}
	}
}

// Remove takes a batch out that was under way: it is acknowledged, or given up.
func (o *Accumulator) Remove(b *Batch) { b.queue.sealed = slices.Delete(b.queue.sealed, 0, 1) }

// Retry has a batch that was under way sent again, not before the given time.
func (o *Accumulator) Retry(b *Batch, at time.Time) {
	b.Tries++
	b.retryAt = at
}

// Replace has batches of the given records sent in the place of one that the broker has refused. They have its
// sequence numbers, which the broker has not seen.
func (o *Accumulator) Replace(old *Batch, records [][]Record) {
	q := old.queue
	if len(records) > 1 { // so that the next ones need not be halved as well
		q.limit = max(min(q.limit, old.builder.Len()/2), MinBatchBytes)
	}
	made := make([]*Batch, len(records))
	for i, part := range records {
		b := o.batch(q, old.Flight)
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

// Drop takes out all batches that are not under way or lent.
func (o *Accumulator) Drop() []*Batch {
	var gone []*Batch
	for _, q := range o.queues {
		if !q.onLoan {
			q.seal()
		}
		keep := 0
		if q.underWay {
			keep = 1
		}
		gone = append(gone, q.sealed[keep:]...)
		q.sealed = slices.Delete(q.sealed, keep, len(q.sealed))
		q.active = false
	}
	o.active = nil
	return gone
}

// Recycle keeps the memory of a batch for a new one, unless there is enough. The batch was taken out, and its
// request has returned.
func (o *Accumulator) Recycle(b *Batch) {
	if b.reset(); len(o.free) < mostFree {
		o.free = append(o.free, b)
	}
}

// sequenceAfter follows Kafka: after the highest int32 comes 0.
func sequenceAfter(sequence, records int32) int32 {
	return int32((int64(sequence) + int64(records)) & 0x7fffffff)
}
