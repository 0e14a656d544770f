// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect/change"
)

func sqlite() *dialect {
	return &dialect{
		quoteMark: `"`, maxParams: 512, foldsCase: true, savepoints: true,
		nameFits:   func(string) bool { return true },
		describe:   describeSQLite,
		columnType: sqliteType,
		onConflict: onConflict,
		oneRow: func(t *table) (string, string) {
			return "_rowid_ = (SELECT _rowid_ FROM " + t.quoted + " WHERE ", " LIMIT 1)"
		},
		number:       sqliteNumber,
		causedByData: sqliteDataError,
	}
}

// sqliteDataError reports whether a record caused an error. It goes by the text of SQLite's own messages, which all
// SQLite drivers pass on.
func sqliteDataError(err error) bool {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return slices.ContainsFunc([]string{
		"constraint failed", "datatype mismatch", "cannot store", "string or blob too big",
		"too many columns", "duplicate column name", "reserved for internal use",
	}, func(message string) bool { return strings.Contains(err.Error(), message) })
}

func describeSQLite(ctx context.Context, s session, t *table) error {
	var c column
	var primary bool
	args := []any{t.stored.table, cmp.Or(t.stored.schema, "main")}
	err := each(ctx, s, `SELECT name, type, "notnull" AND dflt_value IS NULL, hidden > 0, pk > 0 FROM pragma_table_xinfo(?, ?)`,
		args, []any{&c.name, &c.declared, &c.required, &c.generated, &primary}, func() {
			// In SQLite, an integer column accepts fractions too.
			if c.kind = kindByName(c.declared); c.kind == change.Int || c.declared == "" {
				c.kind = change.Decimal
			}
			c.verbatim = true
			if t.add(c); primary {
				t.addToKey("", true, c.name)
			}
		})
	if err != nil {
		return err
	}
	t.linkDigits()
	var index, name string
	return each(ctx, s, `SELECT l.name, COALESCE(i.name, '') FROM pragma_index_list(?, ?) l, pragma_index_info(l.name, ?) i WHERE l."unique" AND NOT l.partial`,
		append(args, args[1]), []any{&index, &name}, func() { t.addToKey(index, false, name) })
}

func sqliteType(c change.Column, _ int) string {
	if c.Type == change.Decimal || exceedsInt64(c) {
		return "" // no type: NUMERIC would round a long key to 15 digits, but an untyped column keeps the text
	}
	return cmp.Or(map[change.Type]string{change.Bool: "BOOLEAN", change.Int: "BIGINT", change.Float: "REAL", change.Bytes: "BLOB"}[c.Type], "TEXT")
}

func sqliteNumber(c *column, text string) (any, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, nil
	}
	f, err := strconv.ParseFloat(text, 64)
	switch {
	case errors.Is(err, strconv.ErrSyntax), math.IsNaN(f):
		return text, nil
	case err == nil && (c.kind == change.Float || keepsDigits(f, text)):
		return f, nil
	case c.declared == "":
		return text, nil
	}
	return nil, fmt.Errorf("%.100s would lose digits: declare the column as TEXT or without a type", text)
}

// keepsDigits reports whether f's shortest decimal form equals the number in text.
func keepsDigits(f float64, text string) bool {
	shortest := strconv.FormatFloat(f, 'g', -1, 64)
	if shortest == text {
		return true
	}
	precision := uint(4*len(text) + 64)
	a, _, errA := big.ParseFloat(shortest, 10, precision, big.ToNearestEven)
	b, _, errB := big.ParseFloat(text, 10, precision, big.ToNearestEven)
	return errA == nil && errB == nil && a.Cmp(b) == 0
}
