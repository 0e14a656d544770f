// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"context"
	"database/sql"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect/change"
)

// plain returns the dialect for an unknown database. It uses standard SQL, with one row in each statement.
func plain(pool *sql.DB, placeholder string) *dialect {
	return &dialect{
		quoteMark: `"`, numbered: strings.TrimRight(placeholder, "?1"), maxParams: 1,
		nameFits: func(name string) bool { return len(name) <= 128 },
		// Describe the table outside of the transaction, because the error for a missing table might abort the
		// transaction.
		describe:   func(ctx context.Context, _ session, t *table) error { return describePlain(ctx, pool, t) },
		columnType: plainType,
		number: func(c *column, text string) (any, error) {
			if c.kind == change.Int {
				return strconv.ParseInt(text, 10, 64)
			}
			return text, nil
		},
		causedByData: func(err error) bool { return badData(sqlState(err)) },
	}
}

func describePlain(ctx context.Context, pool *sql.DB, t *table) error {
	query := "SELECT * FROM " + t.quoted + " WHERE 1 = 0"
	found, err := pool.QueryContext(ctx, query)
	// Retry after an error, once for each connection: each may have cached the statement with the table's old columns.
	for range pool.Stats().OpenConnections + 1 {
		if err != nil {
			found, err = pool.QueryContext(ctx, query)
		}
	}
	if err != nil {
		// SQL has no standard error for a missing table, so any error counts as one. If the sink has created the table,
		// only SQLSTATE class 42 counts, because a wrong guess would make the sink skip deletions.
		if len(t.state.Columns) > 0 && !strings.HasPrefix(sqlState(err), "42") {
			return err
		}
		t.probeErr = err
		return pool.PingContext(ctx)
	}
	defer found.Close()
	types, err := found.ColumnTypes()
	for _, c := range types {
		added := t.add(column{name: c.Name(), declared: c.DatabaseTypeName(), kind: kindByName(c.DatabaseTypeName())})
		if precision, scale, ok := c.DecimalSize(); ok && precision > 0 && scale >= 0 {
			added.scale = new(int(scale))
		}
	}
	return err
}

// kindByName guesses the kind of values from the name of a SQL type.
func kindByName(declared string) change.Type {
	base, _, _ := strings.Cut(strings.ToUpper(declared), "(")
	for word := range strings.FieldsSeq(base) {
		switch word {
		case "INT", "INTEGER", "TINYINT", "SMALLINT", "MEDIUMINT", "BIGINT", "INT2", "INT4", "INT8":
			return change.Int
		case "REAL", "FLOAT", "DOUBLE", "FLOAT4", "FLOAT8":
			return change.Float
		case "NUMERIC", "DECIMAL", "NUMBER":
			return change.Decimal
		case "BOOL", "BOOLEAN":
			return change.Bool
		case "BLOB", "BYTEA", "BINARY", "VARBINARY":
			return change.Bytes
		}
	}
	return cmp.Or(map[string]change.Type{
		"DATE": change.Date, "TIME": change.Time, "TIMESTAMP": change.Timestamp, "DATETIME": change.Timestamp, "DATETIME2": change.Timestamp,
		"TIMESTAMPTZ": change.Instant, "TIMESTAMP WITH TIME ZONE": change.Instant, "DATETIMEOFFSET": change.Instant,
	}[strings.TrimSpace(base)], change.Text)
}

// plainType returns the SQL type for a column. It uses no integer types, because this dialect can't widen a column
// later, when a value with a fraction arrives.
func plainType(c change.Column, _ int) string {
	text := "VARCHAR(4000)"
	if c.Key {
		text = "VARCHAR(255)"
	}
	if c.Type == change.Int && c.Native != "" {
		return "NUMERIC(20)"
	}
	return cmp.Or(map[change.Type]string{
		change.Int: "NUMERIC(38,18)", change.Decimal: "NUMERIC(38,18)", change.Float: "DOUBLE PRECISION",
	}[c.Type], text)
}
