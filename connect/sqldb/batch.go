// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace/millrace/connect/internal/rows"
)

// A batch turns the ops (parsed records) of one table into few SQL statements. It keeps only the last state of each
// key. It writes the deletions first, and then the rows, grouped by the columns that they set.
type batch struct {
	*dialect
	tx    session
	table *table

	key   []*column // the key columns of all buffered rows; empty for plain inserts
	rows  []*row
	byKey map[string]*row
	id    []byte
}

// A row is the net effect of a batch on one key.
type row struct {
	key     []any
	deleted bool  // the existing row must be deleted before values are written
	values  []any // by column index; nil if the row stays deleted
}

// absent is the placeholder in row.values for a column that is not written.
type absent struct{}

var errNullKey = dataError{errors.New("a field of the key is null")}

func (b *batch) write(ctx context.Context, ops []*op) error {
	if !b.table.exists() {
		if slices.ContainsFunc(ops, func(o *op) bool { return o.action == put }) {
			return dataError{errors.New("it is missing, and the record has no field to make a column of")}
		}
		return nil
	}
	b.byKey = make(map[string]*row, len(ops))
	for _, o := range ops {
		if err := b.add(ctx, o); err != nil {
			return err
		}
	}
	return b.flush(ctx)
}

func (b *batch) add(ctx context.Context, o *op) error {
	if o.key == nil && o.before != nil {
		return b.changeOne(ctx, o)
	}
	if old := o.formerKey(); old != nil {
		if err := b.add(ctx, &op{action: remove, key: old, event: true, shape: o.shape}); err != nil {
			return err
		}
	}
	r, err := b.rowOf(ctx, o)
	if err != nil {
		return err
	}
	if o.action == remove {
		r.deleted, r.values = true, nil
		return nil
	}
	values, err := b.values(o, o.row)
	if err != nil {
		return err
	}
	for i, c := range b.key {
		if inValue := values[c.index]; o.key[i].Name == scalarKey && inValue != (absent{}) && fmt.Sprint(inValue) != fmt.Sprint(r.key[i]) {
			return dataError{fmt.Errorf("the record's key differs from its field %q: choose the key with key.fields", c.name)}
		}
		values[c.index] = r.key[i]
	}
	for i, earlier := range r.values {
		if values[i] == (absent{}) {
			values[i] = earlier
		}
	}
	r.values = values
	return nil
}

// formerKey returns the old key if an update changes the key, or nil. That happens only if the option "key.fields"
// chooses the key, because a source sends a change of the primary key as a deletion and an insert.
func (o *op) formerKey() (old rows.Row) {
	if o.action != put || !slices.ContainsFunc(o.key, func(f rows.Field) bool { return !slices.Equal(o.before.Get(f.Name), f.Value) }) {
		return nil
	}
	for _, f := range o.key {
		if f.Value = o.before.Get(f.Name); f.Value.Null() {
			return nil
		}
		old = append(old, f)
	}
	return old
}

// rowOf returns the row for an op's key. If the buffered rows use different key columns, it flushes them first.
func (b *batch) rowOf(ctx context.Context, o *op) (_ *row, err error) {
	key, args := make([]*column, 0, 4), make([]any, len(o.key))
	b.id = b.id[:0]
	for i, f := range o.key {
		name := b.table.keyName(f.Name)
		c := b.table.columnOf(o, name)
		switch {
		case f.Value.Null():
			return nil, errNullKey
		case c == nil:
			return nil, dataError{fmt.Errorf("there is no column %q for the key", name)}
		}
		if args[i], err = b.argument(o, c, f.Value); err != nil {
			return nil, err
		}
		key, b.id = append(key, c), appendID(b.id, args[i])
	}
	if !slices.Equal(key, b.key) {
		if err := b.flush(ctx); err != nil {
			return nil, err
		}
		b.key = slices.Clone(key)
	}
	r := b.byKey[string(b.id)]
	if r == nil {
		r = &row{key: args}
		if b.rows = append(b.rows, r); len(key) > 0 {
			b.byKey[string(b.id)] = r
		}
	}
	return r, nil
}

func appendID(id []byte, arg any) []byte {
	switch arg := arg.(type) {
	case int64:
		return append(strconv.AppendInt(id, arg, 10), ',')
	case string:
		return append(append(strconv.AppendInt(id, int64(len(arg)), 10), ':'), arg...)
	}
	return fmt.Appendf(id, "(%v)", arg)
}

// values converts fields to statement arguments, by column index.
func (b *batch) values(o *op, fields rows.Row) (values []any, err error) {
	values = slices.Repeat([]any{absent{}}, len(b.table.columns))
	for _, f := range fields {
		switch c := b.table.columnOf(o, f.Name); {
		case c == nil && f.Value.Null(), c != nil && c.generated:
		case c == nil && o.scalar:
			return nil, dataError{fmt.Errorf("the value is not a JSON object, and there is no column %q for it", f.Name)}
		case c == nil:
			return nil, dataError{fmt.Errorf("there is no column %.200q", f.Name)}
		case values[c.index] != (absent{}):
			return nil, dataError{fmt.Errorf("two fields belong to column %q", c.name)}
		default:
			if err := b.set(values, o, c, f.Value); err != nil {
				return nil, err
			}
		}
	}
	return values, nil
}

// given returns the columns whose entries in values are not absent.
func (b *batch) given(values []any) []*column {
	return slices.DeleteFunc(slices.Clone(b.table.columns), func(c *column) bool { return values[c.index] == (absent{}) })
}

func (b *batch) flush(ctx context.Context) error {
	var deleted [][]any
	var groups [][]*row
	byColumns := map[string]int{}
	var has []byte
	for _, r := range b.rows {
		if r.deleted {
			deleted = append(deleted, r.key)
		}
		if r.values == nil {
			continue
		}
		has = has[:0]
		for _, v := range r.values {
			has = strconv.AppendBool(has, v != (absent{}))
		}
		i, ok := byColumns[string(has)]
		if !ok {
			i, groups = len(groups), append(groups, nil)
			byColumns[string(has)] = i
		}
		groups[i] = append(groups[i], r)
	}
	if b.rows = nil; len(b.byKey) > 0 {
		b.byKey = map[string]*row{}
	}
	if err := b.deleteAll(ctx, deleted); err != nil {
		return err
	}
	for _, group := range groups {
		if err := b.putAll(ctx, group); err != nil {
			return err
		}
	}
	return nil
}
