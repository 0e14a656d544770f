// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// Grace delays a stream before it joins a versioned table, so that the join also sees table updates that arrive late.
// Records are joined in timestamp order, once the stream's time has passed their timestamps by the given duration. They
// wait in the store <name>-waiting, so the join also needs [Named]. Default: 0, records are joined at once.
//
//	orders.JoinTable(prices, price, kstream.Named("priced"), kstream.Grace(time.Minute))
func Grace(wait time.Duration) Option { return streamGrace(wait) }

type streamGrace time.Duration

func (g streamGrace) applyStream(o *streamOptions) { o.grace = time.Duration(g) }

func (o streamOptions) checkGrace(history time.Duration) error {
	switch {
	case history == 0:
		return errors.New("join: Grace needs a versioned table (ktable.Versioned): other tables keep no earlier rows")
	case o.grace > history:
		return fmt.Errorf("join: the grace period %s is longer than the table's history of %s, so records would wait until their rows are gone", o.grace, history)
	case o.name == "":
		return errors.New("join: Grace needs a name for its store: the option kstream.Named gives one")
	case o.grace < 0 || o.grace%time.Millisecond != 0:
		return fmt.Errorf("join: the grace period %s is negative, or not a whole number of milliseconds", o.grace)
	}
	return nil
}

// inOrder holds each record back until the watermark has passed its timestamp by the given duration, and emits records
// in timestamp order. Records with a null key or value pass at once, because they match no row.
func inOrder[K, V any](in flow.Stream, name string, wait time.Duration) flow.Stream {
	store, what := name+"-waiting", fmt.Sprintf("join %q", name)
	keys, values := flow.KeySerde[K](in, what), flow.ValueSerde[V](in, what)
	def := plan.GraphOf(in.T).AddStore(&plan.Store{
		Name: store, Site: plan.Site(), Drains: true, Rows: plan.Rows{Format: plan.WaitingRows, Suffix: keys.Suffix},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.CoreOf(statestore.OpenKeyValue(store, waitPositions, rowcodec.Records(keys, values), base, opt))
		},
		Prefetchers: plan.NoPrefetchers,
	})
	nullValue := flow.NullValue[V](in)
	out := flow.Then(in, "in-order", store, func(env plan.Env, n *plan.Node, next flow.Next[K, V]) flow.Next[K, V] {
		o := &graceBuffer[K, V]{
			wait: wait.Milliseconds(), keys: keys, observed: env.Observed(n), watermark: env.Watermark(n), next: flow.Guard(env, n, next),
			store: statestore.Typed[*statestore.KeyValueStore[waitPosition, processor.Record[K, V]]](env.Store(store)),
		}
		o.core = statestore.KeyValueCoreOf(env.Store(store))
		o.core.ExpectChurn()
		env.AtTime(n, o.nextDue, o.release)
		o.chunks.Rest = func() error { return o.release(*o.observed) }
		env.InPortions(n, &o.chunks)
		return func(r processor.Record[K, V]) error {
			if keys.IsNull != nil && keys.IsNull(r.Key) || nullValue != nil && nullValue(r.Value) {
				return o.pass(r)
			}
			return o.process(r)
		}
	}, def)
	out.Node.Use.TakesHeaders, out.Node.DelayMs = true, wait.Milliseconds()
	return out.Like(in)
}

// A graceBuffer is an inOrder operator in one task.
type graceBuffer[K, V any] struct {
	wait      int64
	keys      serde.Serde[K]
	observed  *int64 // the highest watermark so far
	watermark plan.Watermark
	core      *statestore.KeyValueCore
	store     *statestore.KeyValueStore[waitPosition, processor.Record[K, V]]
	next      flow.Next[K, V]

	queue *timers.Queue[uint64] // the sequence numbers of the waiting records; nil until first use
	seq   uint64                // the next sequence number
	due   []dueRecord[K, V]     // reused
	buf   []byte                // the encoded keys of due

	chunks plan.Portions // splits the work on many due records into chunks, with commits in between
}

func (o *graceBuffer[K, V]) process(r processor.Record[K, V]) error {
	if err := o.release(o.watermark.With(r.Timestamp)); err != nil {
		return err
	}
	if r.Timestamp <= *o.observed-o.wait {
		return o.pass(r)
	}
	c, err := o.store.NewCell(waitPosition{r.Timestamp, o.seq})
	if err != nil {
		return err
	}
	r.Headers = slices.Clone(r.Headers)
	o.store.Set(c, r, r.Timestamp)
	o.queue.Add(r.Timestamp, int64(o.seq), o.seq)
	o.seq++
	return nil
}

// pass emits a record that need not wait. If earlier records are still due, it emits them first.
func (o *graceBuffer[K, V]) pass(r processor.Record[K, V]) error {
	if o.chunks.Stopped {
		if err := o.sendDue(nil); err != nil {
			return err
		}
	}
	return o.next(r)
}

// scan is the [timers.Scan] of the records that wait.
func (o *graceBuffer[K, V]) scan(from int64, first *uint64, fn func(at, number int64, seq uint64) bool) error {
	begin := waitPosition{at: from}
	if first != nil {
		begin.seq = *first
	}
	sc := o.store.Range(opt.Some(begin), opt.None[waitPosition](), statestore.Forward)
	defer sc.Close()
	for sc.Next() && fn(sc.Key().at, int64(sc.Key().seq), sc.Key().seq) {
	}
	return sc.Err()
}

// nextDue returns a time before which no record has waited long enough.
func (o *graceBuffer[K, V]) nextDue() int64 {
	if o.queue == nil {
		return 0
	}
	return plan.After(o.queue.Next(), o.wait)
}

// release emits the records that have waited long enough.
func (o *graceBuffer[K, V]) release(now int64) error {
	if *o.observed = max(*o.observed, now); o.chunks.Stopped && o.queue != nil {
		return nil
	}
	return o.sendDue(&o.chunks)
}

// sendDue emits one chunk of the due records, or all of them if p is nil.
func (o *graceBuffer[K, V]) sendDue(p *plan.Portions) error {
	if o.queue == nil {
		if err := o.scan(math.MinInt64, nil, func(_, _ int64, seq uint64) bool { o.seq = max(o.seq, seq+1); return true }); err != nil {
			return err
		}
		o.queue = timers.NewQueue(o.scan, nil)
		o.queue.Announce(func(dst []byte, at int64, seq uint64) ([]byte, error) {
			return waitPositions.Append(dst, waitPosition{at, seq})
		}, o.core.PrefetcherOf(nil, nil))
	}
	for {
		if err := o.takeFirst(); err != nil || len(o.due) == 0 {
			return err
		}
		for i := range o.due {
			if err := o.next(o.due[i].Record); err != nil {
				return err
			}
		}
		if p.EndsAfter(len(o.due)) {
			return nil
		}
	}
}

// These limit how many records takeFirst sorts together, because a bulk import can give millions of records one
// timestamp. Only records from before the last commit count towards the bytes: the others are in memory anyway.
const mostSorted, mostSortedBytes = 1 << 14, 16 << 20

// takeFirst moves the first records with the earliest timestamp to o.due, if they have waited long enough. It sorts
// them by key, as Kafka Streams does.
func (o *graceBuffer[K, V]) takeFirst() error {
	clear(o.due)
	o.due, o.buf = o.due[:0], o.buf[:0]
	for until, size := *o.observed-o.wait, 0; len(o.due) < mostSorted && size < mostSortedBytes; {
		next, ok, err := o.queue.Take(until)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		c, err := o.store.Cell(waitPosition{next.At, next.Row})
		if err != nil {
			return err
		}
		r, from := c.Value, len(o.buf)
		r.Timestamp, until = next.At, next.At
		size += o.store.SealedBytes(c)
		o.store.Unset(c, next.At)
		if o.buf, err = o.keys.Append(o.buf, r.Key); err != nil {
			return err
		}
		o.due = append(o.due, dueRecord[K, V]{r, o.buf[from:]})
	}
	slices.SortStableFunc(o.due, func(a, b dueRecord[K, V]) int { return bytes.Compare(a.key, b.key) })
	return nil
}

type dueRecord[K, V any] struct {
	processor.Record[K, V]
	key []byte // encoded
}

// A waitPosition is the store key of a waiting record: its timestamp and its sequence number.
type waitPosition struct {
	at  int64
	seq uint64
}

var errWaitPosition = fmt.Errorf("place of a waiting record: %w", statestore.ErrDamaged)

// waitPositions encodes a waitPosition as its two fields, 8 bytes each.
var waitPositions = serde.Serde[waitPosition]{
	Name: "place",
	Append: func(dst []byte, p waitPosition) ([]byte, error) {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(p.at)^1<<63), p.seq), nil
	},
	Decode: func(b []byte) (waitPosition, error) {
		if len(b) != 16 {
			return waitPosition{}, errWaitPosition
		}
		return waitPosition{int64(binary.BigEndian.Uint64(b) ^ 1<<63), binary.BigEndian.Uint64(b[8:])}, nil
	},
}
