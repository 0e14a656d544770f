// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// checkColumns returns an error if an entry of "column.include.list" or "column.exclude.list" matches no column. It is
// called before a table is sent with a new schema, because an excluded column that was renamed would otherwise leak.
func (c *capture) checkColumns(ctx context.Context, db *conn) error {
	if c.lists.columns.All() {
		return nil
	}
	found, err := query[struct {
		name
		Column string
	}](ctx, db, `SELECT nspname AS schema, relname AS table, attname AS column
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid
		WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= 16384 AND attnum > 0 AND NOT attisdropped`)
	if err != nil {
		return fmt.Errorf("list the columns: %w", err)
	}
	var names []string
	for _, f := range found {
		if c.includes(f.name) {
			names = append(names, f.String()+"."+f.Column)
		}
	}
	return c.lists.columns.Check(names, "schema.table.column")
}

func (c *capture) excludes(n name, col column) bool {
	return !c.lists.columns.Has(n.String() + "." + col.Name)
}

// exclude fills t.Excluded.
func (c *capture) exclude(t *table) {
	for _, col := range t.all() {
		if c.excludes(t.name, col) {
			t.Excluded += nameSet(identifier(col.Name) + "\x00")
		}
	}
}

// A nameSet is a set of column names, encoded as a string so that it is comparable. Each name is quoted and ends in a
// zero byte.
type nameSet string

func (s nameSet) has(col column) bool {
	return slices.Contains(strings.Split(string(s), "\x00"), identifier(col.Name))
}

// without returns the columns that are not in the set.
func (s nameSet) without(columns []column) []column {
	return slices.DeleteFunc(slices.Clone(columns), s.has)
}

// checkKey returns an error unless the columns to be sent include the table's whole key.
func checkKey(n name, columns []column, key []string) error {
	if len(keyAmong(key, columns)) < len(key) {
		return fmt.Errorf("the column lists leave out a part of the key (%s) of %v, which its events need: include it, or exclude the table", strings.Join(key, ", "), n)
	}
	return nil
}
