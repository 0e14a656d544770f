// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// An AsOf returns the row of a key as it was at a time, in one task. The row is valid until the next call.
type AsOf = func(key any, at int64) (row any, err error)

// History reports whether the result of a lookup depends on the time that is passed to it. The result kept is how long
// earlier values are kept, or 0 if the table is not versioned.
func (t *Table) History() (timed bool, kept time.Duration) {
	if t.history != nil {
		kept = t.history.kept
	}
	return t.asOf != nil, kept
}

// A history describes the versions of a table, or of the versioned table that it is derived from.
type history struct {
	kept         time.Duration
	changedAfter func(plan.Env) func(key any, at int64) (bool, error)
}

// latestVersions returns t without out-of-order changes: those that are older than their row's latest change.
func latestVersions(t *Table) *Table {
	if t.history == nil {
		return t
	}
	out := *t
	out.history = nil
	changes := t.changes.Then("latest", "", t.changes.Types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		changedAfter := t.history.changedAfter(env)
		return func(r flow.Record) error {
			outdated, err := changedAfter(r.Key, r.Timestamp)
			if err != nil {
				return err
			}
			if outdated {
				env.Drop(n, "older than the latest version")
				return nil
			}
			return next(r)
		}
	}, t.stores...)
	out.changes = changes.Like(t.changes)
	return &out
}

// versions holds the stores of a versioned table.
type versions struct {
	types        flow.Types
	keys, values serdecore.Untyped
	kept         time.Duration
	latest, past *plan.Store
}

func addVersions(in flow.Stream, name string, value *statestore.Type, values serdecore.Untyped, o Options) *versions {
	o.reject(in.T, "a versioned table", "Expire", "Emit", "Retention")
	v := &versions{types: in.With(value), keys: in.KeySerde(fmt.Sprintf("store %q", name)), values: values, kept: o.History.Value}
	keyCodec, valueCodec := in.Key.Codec(v.keys), value.Codec(values)
	v.latest = addKeyValueStore(in.T, name, keyCodec, valueCodec)
	v.past = plan.GraphOf(in.T).AddPast(v.latest, statestore.PastOf(name, keyCodec, valueCodec, v.kept))
	return v
}

// table returns the table of the changes that write emits.
func (v *versions) table(changes flow.Stream) *Table {
	changes.Keys = v.keys
	return &Table{
		changes: changes, values: v.values, old: &oldValueNeed{}, rows: storeRows(v.latest.Name, v.types.Value),
		stores: []*plan.Store{v.latest, v.past}, own: v.latest, asOf: v.asOf,
		history: &history{v.kept, func(env plan.Env) func(any, int64) (bool, error) { return v.in(env, nil).ChangedAfter }},
	}
}

// in opens the store in a task.
func (v *versions) in(env plan.Env, refused func(by int64)) *statestore.VersionedCore {
	return statestore.NewVersionedCore(env.Store(v.latest.Name), env.Store(v.past.Name), refused)
}

func (v *versions) asOf(env plan.Env) AsOf {
	store, place := v.in(env, nil), v.types.Value.New()
	return func(key any, at int64) (any, error) {
		row, err := store.AsOf(key, at)
		return flow.Keep(v.types.Value, place, row), err
	}
}

// write returns the entry that stores a row and emits it.
func (v *versions) write(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
	store, old := v.in(env, func(by int64) { env.DropLate(n, by) }), v.types.Value.New()
	return func(r flow.Record) error {
		w, err := store.Write(r.Key, r.Value, r.Timestamp, old)
		if err != nil || w.Refused {
			return err
		}
		if r.Old = nil; w.Old {
			r.Old = old
		}
		return next(r)
	}
}

// versionedRows is storeTable for a versioned table.
func versionedRows(in flow.Stream, name string, values serdecore.Untyped, o Options) *Table {
	v := addVersions(in, name, in.Value, values, o)
	return v.table(in.Then("table", name, v.types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		write := v.write(env, n, next)
		return func(r flow.Record) error {
			if v.keys.IsNull(r.Key) {
				env.Drop(n, "null key")
				return nil
			}
			return write(r)
		}
	}, v.latest, v.past))
}

// aggregateVersions is Aggregate for a versioned table.
func aggregateVersions(in flow.Stream, op, name string, updater Updater, values serdecore.Untyped, o Options) *Table {
	v := addVersions(in, name, updater.Result, values, o)
	sums := addExactSums(in.T, name, v.keys.Suffix, updater.Exact != nil)
	return v.table(in.Then(op, name, v.types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		a, write, rows := newAggregation(env, n, in, v.keys, updater, sums), v.write(env, n, next), storeRows(name, updater.Result)(env)
		return func(r flow.Record) error {
			if a.drops(&r) {
				return nil
			}
			old, at, err := rows(r.Key)
			if err != nil {
				return err
			}
			if r.Value, err = a.result(&r, old, true); err != nil {
				return err
			}
			r.Timestamp = laterTime(r.Timestamp, old != nil, at)
			return write(r)
		}
	}, append([]*plan.Store{v.latest, v.past}, sums...)...))
}
