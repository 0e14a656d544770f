// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"
)

// A relation is a table as the replication stream describes it at its current position. The table may since have
// changed in the catalog.
type relation struct {
	name
	oid      uint32
	columns  []column
	identity []bool // for each column, whether it is part of the replica identity
	full     bool

	// The following fields are set only when the relation's first change arrives, because the stream also announces
	// partitions that never have changes of their own.
	resolved bool
	format   *format   // nil if the table is not captured
	derived  []formula // generated columns that the source computes; appended to the stream's fields
	sent     []column  // the columns that events have
	places   []int     // the index of each sent column in a row's fields
	key      []string
	now      *table // the table's current catalog entry; nil if its rows can't be looked up
}

func (s *stream) announce(body []byte) error {
	var m pglogrepl.RelationMessage
	if err := m.Decode(body); err != nil {
		return err
	}
	r := &relation{name: name{m.Namespace, m.RelationName}, oid: m.RelationID, full: string(m.ReplicaIdentity) == fullIdentity}
	for _, c := range m.Columns {
		r.columns = append(r.columns, column{Name: c.Name, Type: c.DataType, Modifier: c.TypeModifier})
		r.identity = append(r.identity, c.Flags&1 != 0)
	}
	s.relations[r.oid] = r
	return nil
}

// relation returns the relation that a change refers to, or nil if that table is not captured.
func (s *stream) relation(ctx context.Context, oid uint32) (*relation, error) {
	r := s.relations[oid]
	if r == nil {
		return nil, fmt.Errorf("the server has sent a change of the unknown table %d", oid)
	}
	if !r.resolved && s.includes(r.name) {
		if err := s.resolve(ctx, r); err != nil {
			return nil, err
		}
	}
	if r.resolved = true; r.format == nil {
		return nil, nil
	}
	return r, nil
}

func (s *stream) resolve(ctx context.Context, r *relation) error {
	if err := s.awaitVisible(ctx); err != nil {
		return err
	}
	found, err := s.describe(ctx, s.db, r.oid)
	if err != nil {
		return err
	}
	if len(found) > 0 {
		r.now = found[0]
	}
	was := s.tables[r.name]
	if r.now != nil && !r.now.readable() && (was.OID != r.oid || was.Stale) {
		return nil
	}
	r.key = s.keyOf(r)
	if was.OID != r.oid || was.Columns != digestOf(signature(r.columns, r.key)) {
		if err := s.checkColumns(ctx, s.db); err != nil {
			return err
		}
	}
	excluded := func(c column) bool { return s.excludes(r.name, c) || was.Excluded.has(c) }
	for i, c := range r.columns {
		if !excluded(c) {
			r.sent, r.places = append(r.sent, c), append(r.places, i)
		}
	}
	if err := s.addDerived(ctx, r, excluded); err != nil {
		return err
	}
	if r.format, err = s.formatOf(ctx, r.name, r.sent, r.key); err != nil || !s.snapshots() {
		return err
	}
	return s.reconcile(r)
}

// keyOf returns a relation's key columns. With REPLICA IDENTITY FULL, the stream does not name them, so keyOf takes the
// primary key from the catalog. But that key may have been added after the stream's current position, so keyOf uses it
// only if the table already had it at its last snapshot.
func (s *stream) keyOf(r *relation) (key []string) {
	if r.full {
		if r.now == nil || s.snapshotsAltered() && r.now.KeyID != s.tables[r.name].KeyID {
			return nil
		}
		return keyAmong(r.now.Key, r.columns)
	}
	for i, c := range r.columns {
		if r.identity[i] {
			key = append(key, c.Name)
		}
	}
	return key
}

// reconcile compares a relation with the table as it was last sent to its topic. If the OID or the columns differ,
// reconcile sends a truncation and schedules a snapshot. The table's changes are still sent in the meantime. If the
// table has only gained columns, the next catalog poll decides whether it needs a snapshot.
func (s *stream) reconcile(r *relation) error {
	was, columns := s.tables[r.name], signature(r.columns, r.key)
	if was.OID == r.oid && (was.Columns == digestOf(columns) || !s.snapshotsAltered()) {
		return nil
	}
	if err := s.mark(); err != nil {
		return err
	}
	if err := s.register(r.name); err != nil {
		return err
	}
	fits := was.OID == r.oid && extends(columns, was.Columns) &&
		!slices.ContainsFunc(r.columns[was.Columns[0]:], func(c column) bool { return slices.Contains(r.key, c.Name) })
	if !fits {
		if err := s.events.Truncate(r.format.events); err != nil {
			return err
		}
	}
	s.watch.nextPoll = time.Time{}
	was.Stale, was.OID, was.Columns = was.Stale || !fits, r.oid, digestOf(columns)
	return s.set(r.name, was)
}
