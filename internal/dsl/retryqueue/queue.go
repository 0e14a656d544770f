// SPDX-License-Identifier: Apache-2.0

package retryqueue

import (
	"cmp"
	"container/heap"
	"errors"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// A queue holds the records that wait for a retry at one operator of one task. It is also the plan.Env of that
// operator.
type queue struct {
	plan.Env
	node   *plan.Node
	policy *plan.Later
	task   plan.Retries
	store  *statestore.KeyValueStore[int64, []byte] // the encoded rows by sequence number
	op     *operator

	first   byDue              // the records that are first in line for their key
	last    map[string]*ticket // the last record in line, by encoded key; empty if the policy is unordered
	waiting int
	number  int64 // sequence number of the next row

	trying    *row  // the record being retried; nil while the operator processes a new record
	postponed bool  // that retry has failed, and another one is scheduled
	alarm     int64 // when onAlarm is called, if cancel is not nil
	cancel    func()
}

// A ticket is the in-memory index entry of a row.
type ticket struct {
	due, number int64
	next        *ticket // the next record with the same key
}

func newQueue(env plan.Env, n *plan.Node, store string, op *operator) *queue {
	return &queue{
		Env: env, node: n, policy: n.Policy.Later, task: env.Retries(n), op: op,
		store: statestore.Typed[*statestore.KeyValueStore[int64, []byte]](env.Store(store)),
	}
}

// load rebuilds the index from the rows that were stored before the task started.
func (q *queue) load() error {
	sc := q.store.All(statestore.Forward)
	for number, b := range sc.Seq() {
		r, err := decodeRow(b)
		if err != nil {
			return err
		}
		q.enter(number, &r)
	}
	q.setAlarm(0)
	return sc.Err()
}

// ordered reports whether later records with r's key must wait for r.
func (q *queue) ordered(r *row) bool { return !q.policy.Unordered && r.record.Key != nil }

// enter adds the ticket of the newest row.
func (q *queue) enter(number int64, r *row) {
	t := &ticket{due: r.due, number: number}
	var before *ticket
	if q.ordered(r) {
		if q.last == nil {
			q.last = map[string]*ticket{}
		}
		key := string(r.record.Key)
		before, q.last[key] = q.last[key], t
	}
	if before != nil {
		before.next = t
	} else {
		heap.Push(&q.first, t)
	}
	q.number, q.waiting = number+1, q.waiting+1
	q.task.Waiting(q.waiting)
}

// leave removes a row that was first in line for its key.
func (q *queue) leave(t *ticket, r *row) error {
	if t.next != nil {
		heap.Push(&q.first, t.next)
	} else if q.ordered(r) {
		delete(q.last, string(r.record.Key))
	}
	if q.waiting--; q.waiting == 0 {
		q.first, q.last = nil, nil // frees the memory that was needed during an outage
	}
	q.task.Waiting(q.waiting)
	return q.store.Delete(t.number, r.record.Timestamp)
}

// Failed implements [plan.Env]. It queues records on which the operator's function still fails after the immediate
// retries.
func (q *queue) Failed(n *plan.Node, stage plan.Stage, try int, cause error) (again bool, _ error) {
	if _, decided := errors.AsType[*processor.RecordError](cause); decided || try <= max(n.Policy.Retries, 0) {
		return q.Env.Failed(n, stage, try, cause)
	}
	switch r := q.trying; {
	case r == nil:
		q.traceRetry(cause)
		return false, q.add(cause)
	case r.tries < int64(len(q.policy.Waits)):
		q.traceRetry(cause)
		q.postpone(r, cause)
		q.postponed = true
		return false, nil
	}
	return false, q.giveUp(cause)
}

// traceRetry reports to a trace that the current record has failed.
func (q *queue) traceRetry(cause error) {
	if t := q.At().Tracer; t != nil {
		t.Explain(q.node, plan.Note{Outcome: plan.Failed, Text: cause.Error() + "; the record is retried later"})
	}
}

// postpone records a failed attempt in r, and sets the time of the next one.
func (q *queue) postpone(r *row, cause error) {
	wait := q.policy.Waits[r.tries]
	r.tries, r.due = r.tries+1, q.WallTime()+wait.Milliseconds()
	q.task.Postponed(cause, wait)
}

// giveUp applies the policy's final action to the current record.
func (q *queue) giveUp(cause error) error {
	if c := q.Current(); c.Raw == nil { // a timer or a commit produced the record, so the dead letter is the operator's input
		var letter plan.Raw
		if q.trying != nil {
			letter = q.trying.record
		} else {
			letter, _ = q.op.encode() // as much as can be encoded
		}
		letter.Offset, c.Raw = -1, &letter
		defer func() { c.Raw = nil }()
	}
	_, err := q.Env.Failed(q.node, plan.Processing, 0, cause)
	return err
}

var errBehind = errors.New("an earlier record of its key has failed")

// add stores the current new record for a retry. The error failure is nil if the record has not been tried yet.
func (q *queue) add(failure error) error {
	r, err := q.newRow()
	if err != nil {
		return q.giveUp(fmt.Errorf("%w; RetryLater cannot keep the record: %s", cmp.Or(failure, errBehind), err.Error()))
	}
	if failure != nil {
		q.postpone(&r, failure)
	}
	if err := q.store.Put(q.number, r.encode(), r.record.Timestamp); err != nil {
		return err
	}
	q.enter(q.number, &r)
	q.setAlarm(0)
	return nil
}

// newRow returns the row for the current new record, or an error if the record cannot be queued.
func (q *queue) newRow() (r row, err error) {
	if q.waiting >= q.policy.Most {
		return r, fmt.Errorf("%d records are already waiting (MaxWaiting)", q.waiting)
	}
	r = row{due: q.WallTime(), topic: q.Current().Topic, source: q.Current().AsFetched()}
	if r.record, err = q.op.encode(); err != nil {
		return r, err
	}
	if size, most := r.size(), q.task.MaxRow(q.store.Name()); size > most {
		return r, fmt.Errorf("it needs up to %d bytes with its source record, and the changelog accepts at most %d", size, most)
	}
	return r, nil
}

// queueBehind queues the current new record after the waiting records of its key. It then retries up to two due
// records, so that the queue can shrink even while new records keep arriving.
func (q *queue) queueBehind() error {
	if err := q.add(nil); err != nil {
		return err
	}
	return q.tryDue(2)
}

func (q *queue) onAlarm(int64) error {
	for {
		if err := q.tryDue(1); err != nil {
			return err
		}
		if !q.due() || q.task.Overdue() {
			q.setAlarm(q.WallTime() + 1)
			return nil
		}
	}
}

func (q *queue) due() bool { return len(q.first) > 0 && q.first[0].due <= q.WallTime() }

// setAlarm schedules onAlarm for when the first record is due, but not before earliest.
func (q *queue) setAlarm(earliest int64) {
	at := int64(math.MaxInt64)
	if len(q.first) > 0 {
		at = max(q.first[0].due, earliest)
	}
	if q.cancel != nil && at != q.alarm {
		q.cancel()
		q.cancel = nil
	}
	if q.cancel == nil && len(q.first) > 0 {
		q.alarm, q.cancel = at, q.Schedule(q.node, plan.Schedule{Wall: true, Start: at, Every: 1}, q.onAlarm)
	}
}

// tryDue retries at most the given number of due records.
func (q *queue) tryDue(records int) error {
	for ; records > 0 && q.due(); records-- {
		if err := q.tryAgain(heap.Pop(&q.first).(*ticket)); err != nil {
			return err
		}
	}
	return nil
}

// tryAgain retries the record of a ticket, and then removes or reschedules it.
func (q *queue) tryAgain(t *ticket) error {
	b, _, _, err := q.store.Get(t.number)
	if err != nil {
		return err
	}
	r, err := decodeRow(b)
	if err != nil {
		return err
	}
	if err := q.run(&r); err != nil {
		return err
	}
	if !q.postponed {
		return q.leave(t, &r)
	}
	t.due = r.due
	heap.Push(&q.first, t)
	return q.store.Put(t.number, r.encode(), r.record.Timestamp)
}

// run passes r to the operator. It makes r's source record the current record, for the errors and dead letters of this
// and downstream operators.
func (q *queue) run(r *row) (err error) {
	c := q.Current()
	before := *c
	*c = plan.Current{Topic: r.topic, Partition: c.Partition, Raw: r.source, Again: true}
	q.trying, q.postponed = r, false
	defer q.task.EnterAnew()()
	defer func() {
		if v := recover(); v != nil {
			err = q.Panicked(v)
		}
		*c, q.trying = before, nil
		q.At().Resume(int32(q.node.ID))
	}()
	return q.op.try(&r.record)
}

// byDue is a heap of tickets, ordered by due time and then by arrival.
type byDue []*ticket

func (h byDue) Len() int      { return len(h) }
func (h byDue) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *byDue) Push(t any)   { *h = append(*h, t.(*ticket)) }

func (h byDue) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].due, h[j].due), cmp.Compare(h[i].number, h[j].number)) < 0
}

func (h *byDue) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return t
}
