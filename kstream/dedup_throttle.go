// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/dsl/dedup"
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// DropDuplicates drops and counts duplicates. When a record passes, the operator remembers its key and id, with the
// highest timestamp that it has seen in its partition. Another record with that key and id is a duplicate unless its
// timestamp is later than the remembered one by at least the duration within. A duplicate does not extend the period.
//
//	charges.DropDuplicates("seen", 24*time.Hour, func(_ string, c Charge) string { return c.ID })
//
// The ids are kept in a store of that name, encoded by [serde.ForKey]. Records with a null key or id always pass. If
// the key was changed upstream, the records go through a repartition topic of that name.
//
// A record's timestamp may trail the highest timestamp by the same duration. For an older record the operator may have
// forgotten the id. The operator's error policy then handles the record, and by default stops the application: see
// [KStream.OnError] and [PassLate].
func (s *KStream[K, V]) DropDuplicates[ID any](name string, within time.Duration, id func(K, V) ID, options ...DuplicatesOption) *KStream[K, V] {
	what := fmt.Sprintf("DropDuplicates %q", name)
	needFunction(s.end().T, what, id != nil)
	keys, ids := s.end().KeySerde(what), idSerde[ID](s.end().T, what)
	store := dedup.AddStore(plan.GraphOf(s.end().T), name, fmt.Sprintf("id(%s,%s)", keys.Name, ids.Name), period(s.end().T, what, within), 2)
	store.Rows, store.Prefetchers = plan.Rows{Format: plan.DuplicateRows, Suffix: keys.Suffix}, plan.NoPrefetchers
	return streamAt[K, V](dropByMarks(*s.end(), what, "drop-duplicates", "duplicate", store, keys, firstOnly(store, within, options), func(b []byte, r flow.Record) ([]byte, error) {
		x, length := id(*r.Key.(*K), *r.Value.(*V)), len(b)
		if ids.IsNull != nil && ids.IsNull(x) {
			return nil, nil
		}
		b, err := ids.Append(b, x)
		return binary.BigEndian.AppendUint32(b, uint32(length)), err
	}))
}

// A DuplicatesOption is an option of [KStream.DropDuplicates].
type DuplicatesOption struct{ passLate bool }

// PassLate forwards a record that is too late for DropDuplicates to know whether it is a duplicate. Default: the
// operator's error policy handles it.
func PassLate() DuplicatesOption { return DuplicatesOption{passLate: true} }

// firstOnly returns a function that builds the test of DropDuplicates in one task.
func firstOnly(store *plan.Store, within time.Duration, options []DuplicatesOption) func(plan.Env, *plan.Node) dedup.Test {
	passLate := slices.Contains(options, PassLate())
	if !passLate {
		store.MaxDisorderMs = within.Milliseconds()
	}
	return func(env plan.Env, n *plan.Node) dedup.Test { return dedup.First(env, n, passLate) }
}

// Throttle is a rate limit per key: it forwards the first records of each key in each period, and drops and counts the
// rest. Periods are aligned to the Unix epoch, and measured by the highest timestamp that the operator has seen in its
// partition.
//
//	alerts.Throttle("sent", 3, time.Hour)
//
// The counts are kept in a store of that name. Records with a null key always pass. If the key was changed upstream,
// the records go through a repartition topic of that name.
func (s *KStream[K, V]) Throttle(name string, records int, per time.Duration) *KStream[K, V] {
	return (*KStream[K, V])(flow.NewHandle(throttle(s.end(), name, records, per)))
}

func throttle(s *flow.Stream, name string, records int, per time.Duration) *flow.Stream {
	what := fmt.Sprintf("Throttle %q", name)
	if records < 1 {
		flow.Check(s.T, fmt.Errorf("%s: %d records per period, at least 1 is needed", what, records))
	}
	keys := s.KeySerde(what)
	store := dedup.AddStore(plan.GraphOf(s.T), name, keys.Name, period(s.T, what, per), 1)
	store.Rows = plan.Rows{Format: plan.ThrottleRows, Suffix: keys.Suffix}
	return new(dropByMarks(*s, what, "throttle", "throttled", store, keys, func(env plan.Env, n *plan.Node) dedup.Test {
		return dedup.Count(env, n, int64(records))
	}, func(b []byte, _ flow.Record) ([]byte, error) { return b, nil }))
}

// dropByMarks adds an operator that drops records according to marks: store entries for the records that have passed.
// The function extend turns a record's encoded key into the key of its mark. If it returns nil, the record passes.
func dropByMarks(in flow.Stream, what, op, reason string, store *plan.Store, keys serdecore.Untyped,
	test func(plan.Env, *plan.Node) dedup.Test, extend func([]byte, flow.Record) ([]byte, error),
) flow.Stream {
	if keyless(in) {
		flow.Check(in.T, fmt.Errorf("%s works by key, and the records have none (topic.NoKey): set keys with SelectKey", what))
	}
	if in.Rekeyed {
		in = in.RepartitionAll(store.Name)
	}
	out := in.InOrder().Then(op, store.Name, in.Types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		passes, buf := test(env, n), []byte{}
		return func(r flow.Record) error {
			if keys.IsNull(r.Key) {
				return next(r)
			}
			key, err := keys.Append(buf[:0], r.Key)
			if err == nil {
				key, err = extend(key, r)
			}
			if err != nil {
				return unencoded(env, n, err)
			}
			if key == nil {
				return next(r)
			}
			buf = key
			ok, err := passes(key, r.Timestamp)
			if err != nil {
				if errors.Is(err, dedup.ErrTooLate) {
					_, err = env.Failed(n, plan.Processing, 0, err)
				}
				return err
			}
			if !ok {
				env.Drop(n, reason)
				return nil
			}
			return next(r)
		}
	}, store)
	return out.Like(in)
}

// unencoded applies the operator's error policy to a record that it cannot encode.
func unencoded(env plan.Env, n *plan.Node, cause error) error {
	_, err := env.Failed(n, plan.Processing, 0, fmt.Errorf("encode: %w", cause))
	return err
}

func idSerde[ID any](t *processor.Topology, what string) serde.Serde[ID] {
	ids, err := serde.ForKey[ID]()
	if err != nil {
		flow.Check(t, fmt.Errorf("%s: id: %w", what, err))
	}
	return ids
}

// period returns d in ms. It reports a topology error unless d is a positive, whole number of ms.
func period(t *processor.Topology, what string, d time.Duration) int64 {
	if d <= 0 || d%time.Millisecond != 0 {
		flow.Check(t, fmt.Errorf("%s: the time %s is not a positive, whole number of milliseconds", what, d))
	}
	return d.Milliseconds()
}
