// SPDX-License-Identifier: Apache-2.0

package mapping

import (
	"errors"
	"fmt"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/encoding/envelope"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// A tablePlan describes how a mapping treats the change events of one database table. A change event is an envelope
// around the old and the new row. Each rule of the mapping is one CEL expression, such as "filter" or "value". In a
// rule, the CEL variable value stands either for the row or for the whole envelope.
type tablePlan struct {
	envelope.Table
	onRow   map[string]bool // the names of the rules in which the variable value is the row
	outputs []output        // the columns that the rule "value" produces, if it works on the row
	columns jsondoc.Value
	added   []change.Column // the columns that the rule "value" has added so far, if it works on the envelope
}

func (s *scope) planTable(e *envelope.Event, t envelope.Table) (*tablePlan, error) {
	p := &tablePlan{Table: t, onRow: map[string]bool{}}
	for i := range s.rules {
		if err := s.planRule(&s.rules[i], e, p); err != nil {
			return nil, fmt.Errorf("%s: %w", s.rules[i].name, err)
		}
	}
	return p, nil
}

func (s *scope) planRule(r *rule, e *envelope.Event, p *tablePlan) (err error) {
	if !r.reads.of("value") {
		return nil
	}
	if slices.ContainsFunc(r.reads, func(r read) bool { return r.variable == "value" && e.Has(r.field) && p.Index(r.field) < 0 }) {
		for _, read := range r.reads {
			if read.variable == "value" && read.removed && p.Index(read.field) >= 0 && !e.Has(read.field) {
				return fmt.Errorf("value is the whole event here, so without would miss the column %q: write event.op for value.op, and so on", read.field)
			}
		}
		return nil
	}
	switch p.onRow[r.name] = true; {
	case !p.Typed && !e.HasRow():
	case r.name == "key" || r.name == "topic":
		return errors.New("a deletion has no row to compute it from: use key, as in key.id, or event")
	case r.name == "value":
		if p.outputs, err = (shaper{s, r.expression, p.Table}).outputs(r.root()); err != nil {
			return err
		}
		err = markKey(p.outputs, p.Table, slices.ContainsFunc(s.rules, func(r rule) bool { return r.name == "key" }))
		columns := make([]change.Column, len(p.outputs))
		for i, o := range p.outputs {
			if columns[i] = o.Column; o.Type == nullType {
				columns[i].Type = change.Text
			}
		}
		p.columns = envelope.Encode(columns)
	}
	return err
}

func (p *tablePlan) keyOf(row jsondoc.Object) jsondoc.Object {
	return slices.DeleteFunc(slices.Clone(row), func(f jsondoc.Field) bool { return !p.IsKey(string(f.Name)) })
}

// unchanged returns the columns whose values a row lacks. A source may omit a value that an update did not change, or
// replace it with a placeholder.
func (p *tablePlan) unchanged(row jsondoc.Object) (names []string) {
	for i, c := range p.Columns {
		if i < len(row) && string(row[i].Name) == c.Name && !envelope.Unchanged(row[i].Value) {
			continue
		}
		if envelope.Unchanged(row.Get(c.Name)) {
			names = append(names, c.Name)
		}
	}
	return names
}

// rowObject returns row as a CEL object. Reading a column that is listed in unknown is an error, even with CEL's has()
// or .? syntax, because the column exists in the table and only its value is missing.
func (s *scope) rowObject(row jsondoc.Object, unknown []string) *object {
	o := &object{fields: make([]field, 0, len(row)+len(unknown)), digits: s.digits}
	for _, f := range row {
		if !slices.Contains(unknown, string(f.Name)) {
			o.fields = append(o.fields, field{name: f.Name, json: f.Value})
		}
	}
	for _, name := range unknown {
		o.fields = append(o.fields, field{name: []byte(name), value: types.NewErr("the event lacks the unchanged column %q: %s", name, fullRows)})
	}
	return o
}

// bind sets the CEL variables "value" and "event" for a rule.
func (s *scope) bind(e *envelope.Event, p *tablePlan, r *rule) {
	if s.value, s.event = nil, nil; !p.onRow[r.name] {
		return
	}
	if s.value = types.NewErr("the event has no row"); e.HasRow() {
		s.value = s.rowObject(e.Row(), p.unchanged(e.Row()))
	}
}

// bindRow is like bind, but uses row as the event's new row.
func (s *scope) bindRow(e *envelope.Event, p *tablePlan, r *rule, row jsondoc.Object) {
	s.value = s.rowObject(row, p.unchanged(row))
	if p.onRow[r.name] && !r.reads.of("event") {
		return
	}
	s.event = s.rowObject(e.Fields, nil).merge(&object{fields: []field{{name: []byte("after"), value: s.value}}})
	if !p.onRow[r.name] {
		s.value = s.event
	}
}

// applyToEvent runs all rules on a change event.
func (s *scope) applyToEvent(e *envelope.Event) error {
	p, err := s.plans.For(&s.in, e, s.planTable)
	if err != nil {
		return err
	}
	v := passes
	for i := range s.rules {
		r := &s.rules[i]
		switch {
		case r.name == "filter":
			op, old := e.Op, len(e.Before)
			if v, err = s.filter(r, e, p); e.Op != op || len(e.Before) != old {
				s.in.Value = e.Value()
				s.out.Value = s.in.Value
			}
			s.out.dropped = v == dropped
		case r.name == "value" && p.onRow[r.name]:
			err = s.mapRows(*e, p)
		case r.name == "value":
			err = s.mapEnvelope(r, e, p)
		case r.name == "key" && !e.HasRow(): // an event without a row goes to every partition
		default:
			s.bind(e, p, r)
			if err = s.run(r); e.After == nil && (r.name == "headers" || !e.HasRow()) {
				err = nil
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", r.name, s.explain(err))
		}
		if s.out.dropped {
			return nil
		}
	}
	if v != enters {
		return nil
	}
	return p.checkWhole(e)
}

// checkWhole returns an error if the mapped row needs a column that the event omits as unchanged. It is called for a
// row that may have just begun to match the filter. Consumers have never seen such a row, so they need all its columns.
func (p *tablePlan) checkWhole(e *envelope.Event) error {
	for _, name := range p.unchanged(e.After) {
		needs := func(o output) bool { return slices.Contains(o.reads, read{variable: "value", field: name}) }
		if !p.onRow["value"] || slices.ContainsFunc(p.outputs, needs) {
			return fmt.Errorf("filter: %w", errEntersInPart(name))
		}
	}
	return nil
}

// mapRows replaces the event's rows and columns.
func (s *scope) mapRows(e envelope.Event, p *tablePlan) (err error) {
	s.event, e.Fields = nil, slices.Clone(e.Fields)
	if e.After != nil {
		if e.After, err = s.mapRow(e.After, p, false); err != nil {
			return err
		}
	}
	if e.Before != nil {
		if e.Before, err = s.mapRow(e.Before, p, true); err != nil {
			return err
		}
	}
	e.Declare(p.columns)
	s.out.Value = e.Value()
	return nil
}

// mapRow maps one row. It does not compute a column whose inputs are unchanged. The row before the change (old is true)
// is needed only for identification, so it may lose two kinds of columns: those that need more than the row, key and
// topic, and, in a table with a key, non-key columns that fail to evaluate.
func (s *scope) mapRow(row jsondoc.Object, p *tablePlan, old bool) (jsondoc.Object, error) {
	unchanged := p.unchanged(row)
	s.value = s.rowObject(row, unchanged)
	mapped := make(jsondoc.Object, 0, len(p.outputs))
	for _, o := range p.outputs {
		var v jsondoc.Value
		var err error
		switch mark, same := p.same(o, row, unchanged); {
		case same:
			v = mark
		case o.copyOf != "":
			v = row.Get(o.copyOf)
		case !old || o.reads.only("value", "key", "topic"):
			v, err = s.cell(o.eval(), o.Type)
		}
		if err != nil && (!old || o.Key || !p.HasKey()) {
			return nil, fmt.Errorf("%s: %w", o.Name, err)
		}
		if v != nil {
			mapped = append(mapped, jsondoc.Field{Name: []byte(o.Name), Value: v})
		}
	}
	return mapped, nil
}

// same reports whether the output column o depends only on unchanged columns and the key. If so, it also returns the
// placeholder with which the row marks a column as unchanged.
func (p *tablePlan) same(o output, row jsondoc.Object, unchanged []string) (mark jsondoc.Value, same bool) {
	for _, r := range o.reads {
		switch {
		case r.variable == "value" && slices.Contains(unchanged, r.field):
			mark, same = row.Get(r.field), true
		case len(unchanged) == 0, r.variable != "key" && r.variable != "topic" && (r.variable != "value" || !p.IsKey(r.field)):
			return nil, false
		}
	}
	return mark, same
}

// cell encodes a result as the JSON value for a column of type t.
func (s *scope) cell(v ref.Val, t change.Type) (jsondoc.Value, error) {
	if stamp, ok := v.(types.Timestamp); ok {
		v = types.Timestamp{Time: stamp.UTC()}
	}
	text, err := s.digits.appendJSON(nil, v)
	if kind := jsondoc.Value(text).Kind(); (t == change.Text || t == change.JSON) && kind != jsondoc.KindString && kind != jsondoc.KindNull {
		return jsondoc.String(text), err
	}
	return text, err
}

// mapEnvelope evaluates the rule "value" on the whole event. If the rule fails on a deletion, the record becomes a
// tombstone. If it fails on an event without any row, such as a truncation, the event passes without its column list,
// which would not match the mapped rows.
func (s *scope) mapEnvelope(r *rule, e *envelope.Event, p *tablePlan) error {
	s.bind(e, p, r)
	switch err := s.run(r); {
	case err == nil:
		s.redeclare(e, p)
	case !e.HasRow():
		s.out.Value = slices.Clone(e.Fields).Delete("columns").Value()
	case e.After == nil && s.in.Key != nil:
		s.out.Value = nil
	case e.After == nil:
		return fmt.Errorf("the event is a deletion, whose after is null: %w", err)
	default:
		return err
	}
	return nil
}

// redeclare updates the list of columns in the rule's result to match the result's new row. It does nothing if the
// result is no longer a change event.
func (s *scope) redeclare(in *envelope.Event, p *tablePlan) {
	out := envelope.Parse(s.out.Value)
	if out == nil || !p.Typed || string(out.Fields.Get("columns")) != string(in.Fields.Get("columns")) {
		return
	}
	columns := slices.Clone(p.Columns)
	if in.After != nil && out.After != nil {
		columns = slices.DeleteFunc(columns, func(c change.Column) bool {
			removed := in.After.Get(c.Name) != nil && out.After.Get(c.Name) == nil
			if removed {
				out.Before = out.Before.Delete(c.Name)
			}
			return removed
		})
	}
	for _, f := range out.After {
		name, t := string(f.Name), typesOfJSON[f.Value.Kind()]
		if t != "" && p.Index(name) < 0 && !slices.ContainsFunc(p.added, func(c change.Column) bool { return c.Name == name }) {
			p.added = append(p.added, change.Column{Name: name, Type: t})
		}
	}
	if columns = append(columns, p.added...); !slices.Equal(columns, p.Columns) {
		out.Declare(envelope.Encode(columns))
		s.out.Value = out.Value()
	}
}

var typesOfJSON = map[jsondoc.Kind]change.Type{
	jsondoc.KindBool: change.Bool, jsondoc.KindNumber: change.Decimal, jsondoc.KindString: change.Text,
	jsondoc.KindArray: change.JSON, jsondoc.KindObject: change.JSON,
}
