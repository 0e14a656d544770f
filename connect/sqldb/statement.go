// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"iter"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// A statement builds SQL text and its arguments. Values are never part of the text.
type statement struct {
	strings.Builder
	dialect *dialect
	args    []any
}

func (s *statement) add(pieces ...string) {
	for _, piece := range pieces {
		s.WriteString(piece)
	}
}

// separate adds the separator, unless item, the index of the next item, is 0.
func (s *statement) separate(item int, separator string) {
	if item > 0 {
		s.WriteString(separator)
	}
}

func (s *statement) param(arg any) {
	if s.args = append(s.args, arg); s.dialect.numbered == "" {
		s.WriteByte('?')
		return
	}
	var digits [20]byte
	s.WriteString(s.dialect.numbered)
	s.Write(strconv.AppendInt(digits[:0], int64(len(s.args)), 10))
}

func (s *statement) compare(c *column, with [2]string, arg any) {
	s.add(c.quoted, with[0])
	s.param(arg)
	s.add(with[1])
}

func (s *statement) whereKey(key []*column, args []any) {
	for i, c := range key {
		s.separate(i, " AND ")
		s.compare(c, c.equal, args[i])
	}
}

func (s *statement) exec(ctx context.Context, in session) (sql.Result, error) {
	return in.ExecContext(ctx, s.String(), s.args...)
}

// statementBytes limits the size of the values in one statement, because MySQL limits the packet size.
const statementBytes = 1 << 20

// chunks splits rows into chunks, one for each statement. The parameter most limits the rows in a chunk. Chunk sizes
// are powers of two, so that the driver has few distinct statements to cache.
func chunks[T any](all []T, most int, values func(T) []any) iter.Seq[[]T] {
	return func(yield func([]T) bool) {
		for len(all) > 0 {
			n, size := 0, 0
			for ; n < min(len(all), max(most, 1)); n++ {
				if size += sizeOf(values(all[n])); n > 0 && size > statementBytes {
					break
				}
			}
			if n = 1 << (bits.Len(uint(n)) - 1); !yield(all[:n]) {
				return
			}
			all = all[n:]
		}
	}
}

func sizeOf(values []any) (size int) {
	for _, v := range values {
		switch v := v.(type) {
		case string:
			size += len(v)
		case []byte:
			size += len(v)
		}
	}
	return size
}

func (b *batch) begin(pieces ...string) *statement {
	s := &statement{dialect: b.dialect}
	s.add(b.table.tag)
	s.add(pieces...)
	return s
}

func (b *batch) run(ctx context.Context, s *statement) error {
	_, err := s.exec(ctx, b.tx)
	return b.failure(err)
}

func (b *batch) failure(err error) error {
	if err = b.classify(err); err != nil && !isDataError(err) {
		return fmt.Errorf("write table %s: %w", b.table.name, err)
	}
	return err
}

func (b *batch) deleteAll(ctx context.Context, keys [][]any) error {
	const most = 256 // query planners slow down with many more OR terms
	for chunk := range chunks(keys, min(most, b.maxParams/max(1, len(b.key))), func(key []any) []any { return key }) {
		s := b.begin("DELETE FROM ", b.table.quoted, " WHERE ")
		for i, key := range chunk {
			s.separate(i, " OR ")
			s.whereKey(b.key, key)
		}
		if err := b.run(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// putAll writes rows that have the same columns.
func (b *batch) putAll(ctx context.Context, group []*row) error {
	columns := b.given(group[0].values)
	others := slices.DeleteFunc(slices.Clone(columns), func(c *column) bool { return slices.Contains(b.key, c) })
	switch {
	case len(columns) == 0:
		return dataError{errors.New("the record has no field that has a column")}
	case len(b.key) == 0:
		return b.insert(ctx, columns, group, "")
	case b.onConflict != nil && b.table.canUpsert(b.key, columns):
		return b.insert(ctx, columns, group, b.onConflict(b.key, others))
	}
	for _, r := range group {
		if err := b.putOne(ctx, columns, others, r); err != nil {
			return err
		}
	}
	return nil
}

func (b *batch) insert(ctx context.Context, columns []*column, group []*row, onConflict string) error {
	names := list(columns, "%s")
	for chunk := range chunks(group, b.maxParams/len(columns), func(r *row) []any { return r.values }) {
		s := b.begin("INSERT INTO ", b.table.quoted, " (", names, ")", b.overriding, " VALUES (")
		s.args = make([]any, 0, len(chunk)*len(columns))
		for i, r := range chunk {
			s.separate(i, "),(")
			for j, c := range columns {
				s.separate(j, ",")
				s.param(r.values[c.index])
			}
		}
		s.add(")", onConflict)
		if err := b.run(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// putOne inserts or updates one row, for tables where an upsert statement can't be used. It checks with a SELECT
// whether the row exists. The row count of an UPDATE would not tell, because MySQL does not count a row whose values
// stay the same.
func (b *batch) putOne(ctx context.Context, columns, others []*column, r *row) error {
	s, found := b.begin("SELECT 1 FROM ", b.table.quoted, " WHERE "), false
	s.whereKey(b.key, r.key)
	switch err := each(ctx, b.tx, s.String(), s.args, []any{new(any)}, func() { found = true }); {
	case err != nil:
		return b.failure(err)
	case !found:
		return b.insert(ctx, columns, []*row{r}, "")
	case len(others) == 0:
		return nil
	}
	s = b.update(others, r.values)
	s.whereKey(b.key, r.key)
	return b.run(ctx, s)
}

// update returns an UPDATE statement that ends in WHERE.
func (b *batch) update(columns []*column, values []any) *statement {
	s := b.begin("UPDATE ", b.table.quoted, " SET ")
	for i, c := range columns {
		s.separate(i, ", ")
		s.compare(c, [2]string{" = "}, values[c.index])
	}
	s.add(" WHERE ")
	return s
}

// changeOne applies an update or deletion to a table without a key. It changes exactly one of the rows that equal the
// old row of the change event, o.before.
func (b *batch) changeOne(ctx context.Context, o *op) error {
	if err := b.flush(ctx); err != nil {
		return err
	}
	before, err := b.values(o, o.before)
	if err != nil {
		return err
	}
	after, err := b.values(o, o.row)
	if err != nil {
		return err
	}
	known, set := b.identifying(before), b.given(after)
	switch {
	case b.oneRow == nil:
		return dataError{errors.New("the plain dialect can't change one row of a table without a key")}
	case len(known) == 0:
		return dataError{errors.New(`the change has neither a key nor a row "before"`)}
	}
	s := b.begin("DELETE FROM ", b.table.quoted, " WHERE ")
	if o.action == put {
		if len(set) == 0 {
			return nil
		}
		s = b.update(set, after)
	}
	open, end := b.oneRow(b.table)
	s.add(open)
	for i, c := range known {
		if s.separate(i, " AND "); before[c.index] == nil {
			s.add(c.quoted, " IS NULL")
		} else {
			s.compare(c, c.same, before[c.index])
		}
	}
	s.add(end)
	return b.run(ctx, s)
}
