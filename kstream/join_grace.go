// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/packed"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// Grace has the records of a stream wait before they join a table with versions, until the stream's time is so much
// past theirs: what the table learns late then counts as well. They are joined in the order of their timestamps. The join
// needs a name, by [Named]: they wait in the store <name>-waiting.
//
//	orders.JoinTable(prices, price, kstream.Named("priced"), kstream.Grace(time.Minute))
func Grace(wait time.Duration) Option { return streamGrace(wait) }

type streamGrace time.Duration

func (g streamGrace) applyStream(o *streamOptions) { o.grace = time.Duration(g) }

func (o streamOptions) checkGrace(versioned bool) error {
	switch {
	case !versioned:
		return errors.New("join: Grace is for a table with versions, which ktable.Versioned gives it: another has no earlier rows")
	case o.name == "":
		return errors.New("join: Grace needs a name for its store: the option kstream.Named gives one")
	case o.grace < 0 || o.grace%time.Millisecond != 0:
		return fmt.Errorf("join: the grace period %s is not a whole number of milliseconds", o.grace)
	}
	return nil
}

// inOrder holds records back until the highest timestamp is wait past theirs, and sends them on in the order of their
// timestamps. Records with a null key or value pass: they meet no row.
func inOrder[K, V any](in flow.Stream[K, V], name string, wait time.Duration) flow.Stream[K, V] {
	store, what := name+"-waiting", fmt.Sprintf("join %q", name)
	keys, values := in.KeySerde(what), in.ValueSerde(what)
	def := in.T.Graph().AddStore(&plan.Store{
		Name: store, Site: plan.Site(),
		Open: func(base state.Base, opt state.Options) state.Store {
			return state.OpenKeyValue(store, places, lateRecords(keys, values), base, opt)
		},
	})
	nullValue := in.NullValue()
	out := flow.Then(in, "in-order", store, func(env plan.Env, n *plan.Node, next flow.Next[K, V]) flow.Next[K, V] {
		o := &ordering[K, V]{
			wait: wait.Milliseconds(), observed: env.Observed(n), next: flow.Guard(env, n, next),
			store: env.Store(store).(*state.KeyValueStore[place, processor.Record[K, V]]),
		}
		env.AtTime(n, o.release)
		return func(r processor.Record[K, V]) error {
			if keys.IsNull != nil && keys.IsNull(r.Key) || nullValue != nil && nullValue(r.Value) {
				return o.next(r)
			}
			return o.process(r)
		}
	}, def)
	return out.Same(in)
}

// An ordering is an inOrder in one task.
type ordering[K, V any] struct {
	wait     int64
	observed *int64 // highest timestamp seen
	store    *state.KeyValueStore[place, processor.Record[K, V]]
	next     flow.Next[K, V]

	loaded bool  // the fields below are valid
	first  int64 // no record that waits has an earlier timestamp
	seq    uint64
}

func (o *ordering[K, V]) process(r processor.Record[K, V]) error {
	if err := o.load(); err != nil {
		return err
	}
	*o.observed = max(*o.observed, r.Timestamp)
	if r.Timestamp <= *o.observed-o.wait && r.Timestamp < o.first {
		return o.next(r)
	}
	r.Headers = slices.Clone(r.Headers)
	if err := o.store.Put(place{r.Timestamp, o.seq}, r, r.Timestamp); err != nil {
		return err
	}
	o.first, o.seq = min(o.first, r.Timestamp), o.seq+1
	return o.release(*o.observed)
}

// load finds the first of the records that wait from before a restart.
func (o *ordering[K, V]) load() error {
	if o.loaded {
		return nil
	}
	o.first = math.MaxInt64
	sc := o.store.All(state.Forward)
	defer sc.Close() //nolint:errcheck // Err has told
	for sc.Next() {
		o.first, o.seq = min(o.first, sc.Key().at), max(o.seq, sc.Key().seq+1)
	}
	o.loaded = sc.Err() == nil
	return sc.Err()
}

// release sends on the records that have waited long enough.
func (o *ordering[K, V]) release(now int64) error {
	if err := o.load(); err != nil {
		return err
	}
	*o.observed = max(*o.observed, now)
	due := *o.observed - o.wait
	if o.first > due {
		return nil
	}
	sc := o.store.Range(opt.Some(place{at: o.first}), opt.None[place](), state.Forward)
	defer sc.Close() //nolint:errcheck // Err has told
	for sc.Next() {
		at, r := sc.Key(), sc.Value()
		if o.first = at.at; at.at > due {
			return nil
		}
		if err := o.store.Delete(at, at.at); err != nil {
			return err
		}
		r.Timestamp = at.at
		if err := o.next(r); err != nil {
			return err
		}
	}
	if sc.Err() == nil {
		o.first = math.MaxInt64
	}
	return sc.Err()
}

// A place is where a record waits: its timestamp, and its number among those with the same one.
type place struct {
	at  int64
	seq uint64
}

var errPlace = fmt.Errorf("place of a waiting record: %w", state.ErrDamaged)

// places is the encoding of place, in the order of its fields, 8 bytes each.
var places = serde.Serde[place]{
	Name: "place",
	Append: func(dst []byte, p place) ([]byte, error) {
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(p.at)^1<<63), p.seq), nil
	},
	Decode: func(b []byte) (place, error) {
		if len(b) != 16 {
			return place{}, errPlace
		}
		return place{int64(binary.BigEndian.Uint64(b) ^ 1<<63), binary.BigEndian.Uint64(b[8:])}, nil
	},
}

var errLate = fmt.Errorf("waiting record: %w", state.ErrDamaged)

// lateRecords is the encoding of records that wait, as package packed has its parts:
//
//	headers | key | value
func lateRecords[K, V any](keys serde.Serde[K], values serde.Serde[V]) serde.Serde[processor.Record[K, V]] {
	return serde.Serde[processor.Record[K, V]]{
		Name: fmt.Sprintf("record(%s,%s)", keys.Name, values.Name),
		Append: func(dst []byte, r processor.Record[K, V]) ([]byte, error) {
			dst, err := packed.AppendValue(packed.AppendHeaders(dst, r.Headers), keys, opt.Some(r.Key))
			if err != nil {
				return dst, err
			}
			return packed.AppendValue(dst, values, opt.Some(r.Value))
		},
		Decode: func(src []byte) (r processor.Record[K, V], err error) {
			c := packed.Reader{Rest: src, Damaged: errLate}
			r.Headers = c.Headers()
			key, err := packed.Value(&c, keys)
			if err != nil {
				return r, err
			}
			value, err := packed.Value(&c, values)
			if err == nil && (!key.OK || !value.OK || len(c.Rest) > 0) {
				err = errLate
			}
			r.Key, r.Value = key.Value, value.Value
			return r, err
		},
	}
}
