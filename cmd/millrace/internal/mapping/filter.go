// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/envelope"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// A verdict is a filter's decision about a change event of a database table. Consumers build a downstream copy of the
// table from the events that pass, and that copy must hold exactly the rows that match the filter.
type verdict uint8

const (
	passes verdict = iota
	dropped
	leaves // the row has stopped matching, and the downstream copy may have it
	enters // the row matches, and the downstream copy may lack it
)

// judge returns the verdict on an update. now is true if the new row matches the filter, and was is true if the old row
// did. unknown is not nil if the filter failed on the old row, which is common: an event may have only that row's key.
func judge(now, was bool, unknown error) verdict {
	switch {
	case unknown == nil && now && was:
		return passes
	case unknown == nil && !now && !was:
		return dropped
	case now:
		return enters
	}
	return leaves
}

// filter returns the verdict on an event. It may change the event: for example, an update becomes a deletion if the row
// has stopped matching.
func (s *scope) filter(r *rule, e *envelope.Event, p *tablePlan) (verdict, error) {
	holds := func(row jsondoc.Object) (bool, error) {
		s.bindRow(e, p, r, row)
		return s.test(r)
	}
	keyed, onRow := p.HasKey(), p.onRow[r.name]
	switch {
	case !e.HasRow(), e.Op == change.Delete && !onRow:
		s.bind(e, p, r)
		keep, err := s.test(r)
		return keepIf(keep || err != nil), nil
	case r.readsChange(onRow):
		s.bind(e, p, r)
		keep, err := s.test(r)
		return keepIf(keep), err
	case e.Op == change.Delete && keyed:
		key := p.keyOf(e.Before)
		if keep, err := holds(key); err == nil && !keep {
			return dropped, nil
		}
		// In a deletion, Debezium fills the non-key columns with defaults, so a mismatch is no reason to drop the
		// event. But the columns may also be real values of a row that the filter hides, so keep only the key.
		if keep, _ := holds(e.Before); !keep {
			e.Before = key
		}
		return passes, nil
	}
	now, err := holds(e.Row())
	if err != nil || e.Op != change.Update {
		return keepIf(now), err
	}
	old := e.Before
	if old == nil {
		old = p.keyOf(e.After)
	}
	was, unknown := holds(old)
	v := judge(now, was, unknown)
	switch {
	case v == leaves && keyed:
		e.Op, e.Before, e.After = change.Delete, p.keyOf(e.After), nil
	case v == leaves:
		e.Op, e.After = change.Delete, nil
	case v == enters && !keyed:
		e.Op, e.Before = change.Create, nil
	}
	return v, nil
}

func keepIf(keep bool) verdict {
	if keep {
		return passes
	}
	return dropped
}

// readsChange reports whether a filter reads the old row. It then only passes or drops events, and rewrites none.
func (r *rule) readsChange(onRow bool) bool {
	return slices.ContainsFunc(r.reads, func(read read) bool {
		return read.variable == "text" || read.field == "before" && (read.variable == "event" || read.variable == "value" && !onRow)
	})
}

// filterUnwrapped is like filter, for a record that the transform ExtractNewRecordState has reduced to its new row. e
// is the original update.
func (s *scope) filterUnwrapped(r *rule, e *envelope.Event) (verdict, error) {
	t, err := e.Table(&s.in)
	if err != nil {
		return dropped, err
	}
	p := &tablePlan{Table: t}
	defer func() { s.value = s.digits.decodeData(s.in.Value) }()
	row := jsondoc.Of(s.in.Value).Fields(nil)
	missing := p.unchanged(e.After)
	s.value = s.rowObject(row, missing)
	now, err := s.test(r)
	if err != nil {
		return dropped, err
	}
	// Transforms may have changed the row since it was unwrapped. The event's old values are valid only for the columns
	// that no transform has changed.
	old, unknown := jsondoc.Object{}, slices.Clone(missing)
	for _, f := range row {
		switch name := string(f.Name); {
		case string(f.Value) != string(e.After.Get(name)) || !t.IsKey(name) && e.Before.Get(name) == nil:
			unknown = append(unknown, name)
		case t.IsKey(name):
			old = append(old, f)
		default:
			old = old.Set(name, e.Before.Get(name))
		}
	}
	s.value = s.rowObject(old, unknown)
	was, err := s.test(r)
	v := judge(now, was, err)
	if v == enters && len(missing) > 0 {
		return v, errEntersInPart(missing[0])
	}
	return v, nil
}

const fullRows = "give the table REPLICA IDENTITY FULL, and take a new snapshot"

func errEntersInPart(column string) error {
	return fmt.Errorf("the row may be new to the filter, and the update lacks its unchanged column %q: %s", column, fullRows)
}
