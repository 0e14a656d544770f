// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect/change"
)

func postgres() *dialect {
	d := &dialect{
		quoteMark: `"`, numbered: "$", maxParams: 8192, shareLock: " FOR SHARE", overriding: " OVERRIDING SYSTEM VALUE",
		// A task that hangs in a transaction must not hold its locks forever, and so block the task that replaces it.
		prologue:   "SET LOCAL idle_in_transaction_session_timeout = '5min'",
		nameFits:   func(name string) bool { return len(name) <= 63 },
		describe:   describePostgres,
		columnType: postgresType,
		native:     postgresNative,
		retype:     retypePostgres,
		onConflict: onConflict,
		oneRow: func(t *table) (string, string) {
			return "(tableoid, ctid) = (SELECT tableoid, ctid FROM " + t.quoted + " WHERE ", " LIMIT 1)"
		},
		number:       func(_ *column, text string) (any, error) { return text, nil }, // the server checks the range
		causedByData: postgresDataError,

		savepoints:    true,
		checkDeferred: []string{"SET CONSTRAINTS ALL IMMEDIATE", "SET CONSTRAINTS ALL DEFERRED"},
	}
	d.dropKey = func(t *table) string { return "DROP CONSTRAINT " + d.quote(t.primaryName) }
	return d
}

func postgresDataError(err error) bool {
	state := sqlState(err)
	return badData(state) || slices.Contains([]string{
		"21000",          // two keys in one statement are equal, although spelled differently
		"44000",          // the check option of a view
		"54000", "54001", // a row or an index entry is too large; a document is too deep
		"54011", "42701", // too many columns; the name of a system column
		"42601", "42P16", "42704", // a value or type that does not parse; a type not allowed for a column or key
	}, state)
}

const postgresColumns = `SELECT a.attname, format_type(a.atttypid, a.atttypmod), COALESCE(b.typname, t.typname),
	COALESCE(format_type(b.oid, t.typtypmod), ''),
	a.attnotnull AND NOT a.atthasdef AND a.attidentity = '', a.attgenerated <> ''
FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid LEFT JOIN pg_type b ON b.oid = t.typbasetype
WHERE a.attrelid = to_regclass($1) AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`

const postgresKeys = `SELECT c.relname, i.indisprimary, i.indimmediate, a.attname
FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts-1])
WHERE i.indrelid = to_regclass($1) AND i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL`

func describePostgres(ctx context.Context, s session, t *table) error {
	var c column
	var base, ofDomain string
	err := each(ctx, s, postgresColumns, []any{t.quoted}, []any{&c.name, &c.declared, &base, &ofDomain, &c.required, &c.generated}, func() {
		added := t.add(c)
		added.scale, added.single = scaleOf(cmp.Or(ofDomain, c.declared)), base == "float4"
		if base == "_numeric" {
			added.checkElement = added.checkScale
		} else if postgresTimes.MatchString(base) {
			added.checkElement = checkTime
		}
		// To match rows without a key, compare as text. Some types have no "=", and for others "=" treats different
		// values as equal, such as 1.0 and 1.00.
		if added.kind = postgresKind(base); added.kind != change.Int {
			added.same = [2]string{"::text = CAST(", " AS " + c.declared + ")::text"}
		}
	})
	if err != nil {
		return err
	}
	var index, name string
	var primary, immediate bool
	return each(ctx, s, postgresKeys, []any{t.quoted}, []any{&index, &primary, &immediate, &name}, func() {
		t.addToKey(index, primary, name)
		if !immediate { // ON CONFLICT does not work with a deferrable constraint
			delete(t.unique, index)
		}
	})
}

// postgresTimes matches the names of the array and range types of dates and times, and of time with time zone.
var postgresTimes = regexp.MustCompile(`^(_(date|time|timestamp|timestamptz)|_?(timetz|(date|ts|tstz)(multi)?range))$`)

func postgresKind(base string) change.Type {
	return cmp.Or(map[string]change.Type{
		"bool": change.Bool, "int2": change.Int, "int4": change.Int, "int8": change.Int, "float4": change.Float, "float8": change.Float,
		"numeric": change.Decimal, "bytea": change.Bytes, "json": change.JSON, "jsonb": change.JSON,
		"date": change.Date, "time": change.Time, "timestamp": change.Timestamp, "timestamptz": change.Instant,
	}[base], change.Text)
}

func postgresType(c change.Column, _ int) string {
	switch {
	case exceedsInt64(c):
		return "numeric(20)"
	case c.Type == change.Time && c.Native != "": // MySQL's times reach from -838 to 838 hours
		return "interval"
	}
	return cmp.Or(map[change.Type]string{
		change.Bool: "boolean", change.Int: "bigint", change.Float: "double precision", change.Decimal: "numeric", change.Bytes: "bytea",
		change.JSON: "jsonb", change.Date: "date", change.Time: "time", change.Timestamp: "timestamp", change.Instant: "timestamptz",
	}[c.Type], "text")
}

// postgresSpelling matches a type as format_type writes it. It rejects anything that could smuggle a constraint, a
// default or a statement into the DDL.
var postgresSpelling = regexp.MustCompile(`^(` + postgresName + `\.)?` + postgresName +
	`( varying| precision|( (year|month|day|hour|minute|second)( to)?){1,2})?(\(\w+(,-?\w+)?\))?( with(out)? time zone)?(\[\])*$`)

const postgresName = `([a-z_][a-z0-9_]*|"[\w ]+")`

func postgresNative(ctx context.Context, s session, connector string, c change.Column) (known bool, err error) {
	if connector != "postgresql" || !postgresSpelling.MatchString(c.Native) {
		return false, nil
	}
	err = each(ctx, s, "SELECT to_regtype($1) IS NOT NULL", []any{c.Native}, []any{&known}, func() {})
	return known, err
}

func retypePostgres(c *column, typ string, key, empty bool) string {
	alter := "ALTER COLUMN " + c.quoted
	clauses := []string{alter + " TYPE " + typ}
	if empty {
		clauses[0] += " USING NULL" // not every type has a cast to every other
	}
	if empty && !key {
		clauses = append(clauses, alter+" DROP NOT NULL") // dropping a primary key leaves NOT NULL behind
	}
	return strings.Join(clauses, ", ")
}
