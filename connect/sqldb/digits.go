// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/rows"
)

// digitsSuffix is appended to a column's name to name its "digits column". SQLite has no decimal type: a double loses
// digits, and text sorts above all numbers. So the sink stores a number that does not fit a double in two columns. The
// number's own column gets the nearest double, and the digits column gets the exact text.
const digitsSuffix = "__digits"

// nearestDouble returns the double nearest to a number, and whether the double loses digits.
func nearestDouble(text string) (f float64, inexact bool) {
	if _, err := strconv.ParseInt(text, 10, 64); err == nil {
		return 0, false
	}
	f, err := strconv.ParseFloat(text, 64)
	if errors.Is(err, strconv.ErrSyntax) || math.IsNaN(f) {
		return 0, false
	}
	return f, math.IsInf(f, 0) || !keepsDigits(f, text)
}

// mayBeInexact reports whether a value might lose digits as a double. It is a cheap check that rules out most values.
func mayBeInexact(v rows.Value) bool {
	return (v.Kind() == '0' || v.Kind() == '"') && (len(v) > 15 || bytes.ContainsAny(v, "eEI"))
}

// splits reports whether c may have a digits column. A key column may not, because two keys can round to the same
// double.
func (t *table) splits(o *op, c *column) bool {
	if !c.double || slices.ContainsFunc(o.key, func(f rows.Field) bool { return t.columnOf(o, t.keyName(f.Name)) == c }) {
		return false
	}
	for _, index := range t.unique {
		if slices.Contains(index, c) {
			return false
		}
	}
	return true
}

// split finds the columns that need a digits column to store the parsed record o, and adds them to g.inexact.
func (g *schemaChange) split(o *op) {
	for _, row := range [...]rows.Row{o.row, o.before} {
		for _, f := range row {
			c := g.table.columnOf(o, f.Name)
			if c == nil || !c.double || c.digits != nil || !mayBeInexact(f.Value) || slices.Contains(g.inexact, c) {
				continue
			}
			if _, inexact := nearestDouble(f.Value.Text()); inexact && g.table.splits(o, c) {
				g.inexact = append(g.inexact, c)
			}
		}
	}
}

// addDigits adds digits columns. It also converts any numbers that earlier releases stored as text into the two-column
// form.
func (d ddl) addDigits(ctx context.Context, columns []*column) error {
	if s := d.table.state.Snapshot; s.at(staging) && s.keyless() {
		if err := d.addDigitsTo(ctx, d.stagingOf(d.table), columns); err != nil {
			return err
		}
	}
	return d.addDigitsTo(ctx, d.table, columns)
}

func (d ddl) addDigitsTo(ctx context.Context, t *table, columns []*column) error {
	for _, c := range columns {
		fill := strings.NewReplacer("{t}", t.quoted, "{c}", c.quoted, "{d}", d.db.quote(c.name+digitsSuffix))
		for _, statement := range []string{
			"ALTER TABLE {t} ADD {d} TEXT",
			"UPDATE {t} SET {d} = {c}, {c} = CAST(replace({c}, 'Infinity', '9e999') AS REAL) " +
				"WHERE typeof({c}) = 'text' AND ({c} = CAST({c} AS NUMERIC) OR {c} IN ('Infinity', '-Infinity'))",
		} {
			if err := d.run(ctx, fill.Replace(statement)); err != nil {
				return err
			}
		}
	}
	return nil
}

// linkDigits links each decimal column of a SQLite table to its digits column.
func (t *table) linkDigits() {
	for _, c := range t.columns {
		if c.double = c.kind == change.Decimal; c.double {
			c.digits, t.doubles = t.column(c.name+digitsSuffix), true
		}
	}
}

// set converts v to a statement argument, and stores it in the slice values at the index of column c. If c has a digits
// column, set stores the argument for that column too.
func (b *batch) set(values []any, o *op, c *column, v rows.Value) (err error) {
	if c.digits != nil {
		if values[c.digits.index] != (absent{}) {
			return dataError{fmt.Errorf("two fields belong to column %q", c.digits.name)}
		}
		values[c.digits.index] = nil
	}
	if c.double && mayBeInexact(v) {
		if f, inexact := nearestDouble(v.Text()); inexact && b.table.splits(o, c) {
			if c.digits == nil {
				return dataError{fmt.Errorf("column %q: %.100s would lose digits: add the column %q of type TEXT", c.name, v, c.name+digitsSuffix)}
			}
			values[c.index], values[c.digits.index] = f, v.Text()
			return nil
		}
	}
	values[c.index], err = b.argument(o, c, v)
	return err
}

// identifying returns the columns to compare in order to find a row in a table without a key. For a number that is
// stored in two columns it uses the digits column, because SQLite may have rounded the double differently.
func (b *batch) identifying(values []any) []*column {
	return slices.DeleteFunc(b.given(values), func(c *column) bool { return c.digits != nil && values[c.digits.index] != nil })
}
