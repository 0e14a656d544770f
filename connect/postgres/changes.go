// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/connect/change"
)

func (s *stream) sendTruncation(ctx context.Context, body []byte) error {
	var m pglogrepl.TruncateMessage
	if err := m.Decode(body); err != nil {
		return err
	}
	var tables []*change.Table
	for _, oid := range m.RelationIDs { // look up all tables before the first event, because a lookup may commit
		r, err := s.relation(ctx, oid)
		if err != nil {
			return err
		} else if r != nil {
			tables = append(tables, r.format.events)
		}
	}
	for _, t := range tables {
		if err := s.events.Truncate(t); err != nil {
			return err
		}
	}
	return nil
}

func (s *stream) sendRow(ctx context.Context, kind pglogrepl.MessageType, body []byte) error {
	m := &s.message
	if err := m.parse(body); err != nil {
		return err
	}
	r, err := s.relation(ctx, m.relation)
	if r == nil {
		return err
	}
	if m.hasAfter == (kind == pglogrepl.MessageTypeDelete) || m.old != 0 && len(m.before) != len(r.columns) || m.hasAfter && len(m.after) != len(r.columns) {
		return errMalformed
	}
	lacking := m.fillFromBefore()
	var before *change.Row
	if m.old != 0 {
		if m.before, _, err = s.derive(ctx, r, m.before, m.old == pglogrepl.UpdateMessageTupleTypeKey); err != nil {
			return err
		}
		before = r.encode(&s.before, m.before, m.old == pglogrepl.UpdateMessageTupleTypeKey)
	}
	if !m.hasAfter {
		return s.events.Delete(r.format.events, before)
	}
	var unknown bool
	if m.after, unknown, err = s.derive(ctx, r, m.after, false); err != nil {
		return err
	}
	after := r.encode(&s.after, m.after, false)
	if whole := lacking && (kind == pglogrepl.MessageTypeInsert || r.format.events.KeyChanged(before, after)); whole || unknown {
		if err := s.lookUp(ctx, r, m.after, whole); err != nil {
			return err
		}
		r.encode(after, m.after, false)
	}
	if kind == pglogrepl.MessageTypeInsert {
		return s.events.Create(r.format.events, after)
	}
	return s.events.Update(r.format.events, before, after)
}

// encode fills row from the fields of a change, and returns row. If onlyIdentity is set, only the columns of the
// replica identity have values.
func (r *relation) encode(row *change.Row, fields []field, onlyIdentity bool) *change.Row {
	row.Reset()
	for i, place := range r.places {
		if f := fields[place]; f.unchanged || onlyIdentity && !r.identity[place] {
			row.Absent()
		} else {
			r.format.add(row, i, f.text)
		}
	}
	return row
}

// fillFromBefore fills in the large (TOAST) values that an update omits because they are unchanged. It takes them from
// the old row, and reports whether some are still lacking.
func (m *rowChange) fillFromBefore() (lacking bool) {
	for i, f := range m.after {
		if f.unchanged && m.old != 0 && m.before[i].text != nil {
			m.after[i] = m.before[i]
		} else if f.unchanged {
			lacking = true
		}
	}
	return lacking
}

// lookUp queries the table for the values that a change in the log lacks. Normally it reads only the generated columns
// that could not be computed. The flag whole means that the row has a new key, under which no consumer knows its
// values. Then lookUp also reads the large (TOAST) values that the log omits as unchanged.
//
// The table may have changed since this event. That does no harm, because a later event reports that change.
func (s *stream) lookUp(ctx context.Context, r *relation, fields []field, whole bool) error {
	if r.now == nil || len(r.key) == 0 {
		return nil
	}
	var places []int // indexes of the wanted columns in r.sent
	var wanted []column
	var conditions []string
	for i, place := range r.places {
		if c := r.sent[i]; fields[place].unchanged && (whole || place >= len(r.columns)) {
			places, wanted = append(places, i), append(wanted, c)
		} else if slices.Contains(r.key, c.Name) {
			conditions = append(conditions, identifier(c.Name)+" = "+literal(string(fields[place].text)))
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	if err := s.awaitVisible(ctx); err != nil {
		return err
	}
	sql := r.now.selectFrom(wanted) + " WHERE " + strings.Join(conditions, " AND ") + " LIMIT 1"
	result := s.readRow(ctx, r, sql)
	switch err := result.Err; {
	// Classes 22 (bad data) and 42 (bad SQL) mean here that the key's type has changed.
	case lockedOrAltered(err) || hasCode(err, "22", "42") && !hasCode(err, codeNoPrivilege):
		r.now = nil
		return s.scheduleSnapshot(r)
	case err != nil:
		return fmt.Errorf("read a row of %v for values that the log lacks: %w", r.name, s.db.explain(err))
	}
	for _, row := range result.Rows {
		for i, place := range places {
			if result.FieldDescriptions[i].DataTypeOID == r.format.types[place].OID {
				fields[r.places[place]] = field{text: row[i]}
			}
		}
	}
	return nil
}

// readRow runs a query on r's table. While the table is locked, readRow retries, and keeps the replication connection
// alive.
func (s *stream) readRow(ctx context.Context, r *relation, sql string) *pgconn.Result {
	for {
		result := s.db.pg.ExecParams(ctx, sql, nil, nil, nil, nil).Read()
		if !hasCode(result.Err, codeLocked) {
			return result
		}
		s.warn(r.name, "the changes wait for a lock on the table, to read values that the log lacks")
		if result.Err = s.confirm(time.Now()); result.Err != nil {
			return result
		}
	}
}
