// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/connect/change"
)

// mysql configures a session, and returns the dialect of MySQL and MariaDB.
func mysql(ctx context.Context, conn *sql.Conn) (*dialect, error) {
	for _, setting := range []string{
		"SET NAMES utf8mb4",
		// With this sql_mode, a value that does not fit its column is an error. But the mode accepts two values that a
		// source table may hold: zero dates, and 0 in an AUTO_INCREMENT column.
		"SET time_zone = '+00:00', autocommit = 1, sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES,NO_ENGINE_SUBSTITUTION'",
		"SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED", // gap locks would deadlock tasks
	} {
		if _, err := conn.ExecContext(ctx, setting); err != nil {
			return nil, err
		}
	}
	// Use a binary collation, so that keys that differ in case, accents or trailing spaces stay distinct.
	collation := "utf8mb4_bin"
	err := each(ctx, conn, "SELECT collation_name FROM information_schema.collations WHERE collation_name IN ('utf8mb4_nopad_bin', 'utf8mb4_0900_bin')",
		nil, []any{&collation}, func() {})
	return &dialect{
		quoteMark: "`", maxParams: 8192, foldsCase: true, savepoints: true, shareLock: " LOCK IN SHARE MODE",
		nullable:    " NULL", // without NULL, a TIMESTAMP column may update itself automatically
		tableSuffix: " ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=" + collation,
		nameFits: func(name string) bool {
			return utf8.RuneCountInString(name) <= 64 && !strings.HasSuffix(name, " ") && !strings.ContainsFunc(name, func(r rune) bool { return r > 0xffff })
		},
		describe:   func(ctx context.Context, s session, t *table) error { return describeMySQL(ctx, s, t, collation) },
		columnType: mysqlType,
		native:     mysqlNative,
		retype: func(c *column, typ string, key, _ bool) string {
			if key {
				typ += " NOT"
			}
			return "MODIFY COLUMN " + c.quoted + " " + typ + " NULL"
		},
		dropKey: func(*table) string { return "DROP PRIMARY KEY" },
		onConflict: func(key, others []*column) string {
			if len(others) == 0 {
				others = key
			}
			return " ON DUPLICATE KEY UPDATE " + list(others, "%[1]s = VALUES(%[1]s)")
		},
		oneRow:       func(*table) (string, string) { return "", " LIMIT 1" },
		number:       mysqlNumber,
		causedByData: mysqlDataError,
		guardDDL:     guardMySQL,
	}, err
}

// mysqlError matches the text of the driver's errors. This package imports no driver, so it can't use the error type.
var mysqlError = regexp.MustCompile(`^Error (\d+)(?: \((\w{5})\))?: `)

// mysqlCodes returns the number and the SQL state of an error, or "".
func mysqlCodes(err error) (number, state string) {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	if m := mysqlError.FindStringSubmatch(err.Error()); m != nil {
		return m[1], m[2]
	}
	return "", ""
}

func mysqlDataError(err error) bool {
	number, _ := mysqlCodes(err)
	return mysqlRowError(err) || slices.Contains([]string{
		"1059", "1060", "1103", "1166", // invalid column or table names
		"1063", "1064", "1071", "1074", "1097", "1117", "1118", "1170", "1291", "1425", "1426", "1427", "1439", "4161", // types and sizes
	}, number)
}

func mysqlRowError(err error) bool {
	number, state := mysqlCodes(err)
	return badData(state) || slices.Contains([]string{
		"1265", "1364", "1366", "1369", "1526", "3819", // truncated, missing or bad value; failed CHECK; no partition
		"1267", "3988", // a character that the column's character set lacks
	}, number)
}

const mysqlWhere = " WHERE table_schema = COALESCE(NULLIF(?, ''), DATABASE()) AND table_name = ? "

func describeMySQL(ctx context.Context, s session, t *table, collation string) error {
	var c column
	var base string
	args := []any{t.stored.schema, t.stored.table}
	err := each(ctx, s, `SELECT column_name, column_type, data_type,
		is_nullable = 'NO' AND column_default IS NULL AND extra NOT LIKE '%auto_increment%', COALESCE(generation_expression, '') <> ''
		FROM information_schema.columns`+mysqlWhere+"ORDER BY ordinal_position",
		args, []any{&c.name, &c.declared, &base, &c.required, &c.generated}, func() {
			added := t.add(c)
			added.scale, added.single = scaleOf(c.declared), base == "float"
			switch added.kind = mysqlKind(base); {
			case base == "decimal": // cast, or the parameter would be compared as a double
				digits, _, _ := strings.Cut(c.declared, " ")
				added.equal = [2]string{" = CAST(", " AS " + digits + ")"}
				added.same = added.equal
			case base == "json":
				added.same = [2]string{" = CAST(", " AS JSON)"}
			case strings.HasSuffix(base, "char"), strings.HasSuffix(base, "text"):
				added.same = [2]string{" = CONVERT(", " USING utf8mb4) COLLATE " + collation}
			}
		})
	if err != nil {
		return err
	}
	var index, name string
	err = each(ctx, s, "SELECT index_name, COALESCE(column_name, '') FROM information_schema.statistics"+mysqlWhere+"AND non_unique = 0",
		args, []any{&index, &name}, func() { t.addToKey(index, index == "PRIMARY", name) })
	// Disable upserts, because ON DUPLICATE KEY would update a row that matches any of the unique indexes.
	if len(t.unique) > 1 {
		clear(t.unique)
	}
	return err
}

func mysqlKind(base string) change.Type {
	has := func(suffixes ...string) bool {
		return slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(base, s) })
	}
	switch {
	case has("blob", "binary", "geometry", "point", "linestring", "polygon", "collection"):
		return change.Bytes
	case has("int", "year", "bit"):
		return change.Int
	}
	return cmp.Or(map[string]change.Type{
		"float": change.Float, "double": change.Float, "decimal": change.Decimal, "json": change.JSON,
		"date": change.Date, "time": change.Time, "datetime": change.Timestamp, "timestamp": change.Timestamp,
	}[base], change.Text)
}

// keyBytes is InnoDB's maximum key size.
const keyBytes = 3072

func mysqlType(c change.Column, keys int) string {
	var precision, scale int
	_, _ = fmt.Sscanf(c.Native, "numeric(%d,%d)", &precision, &scale) // both stay 0 for any other type
	typ := cmp.Or(map[change.Type]string{
		change.Bool: "boolean", change.Int: "bigint", change.Float: "double", change.Decimal: "decimal(65,30)", change.Bytes: "longblob",
		change.JSON: "json", change.Date: "date", change.Time: "time(6)", change.Timestamp: "datetime(6)", change.Instant: "datetime(6)",
	}[c.Type], "longtext")
	switch {
	case exceedsInt64(c):
		return "bigint unsigned"
	case 0 < precision && precision <= 65 && 0 <= scale && scale <= min(30, precision):
		return fmt.Sprintf("decimal(%d,%d)", precision, scale)
	case c.Key && typ == "longblob":
		return fmt.Sprintf("varbinary(%d)", keyBytes/keys)
	case c.Key && (typ == "longtext" || typ == "json"):
		return fmt.Sprintf("varchar(%d)", keyBytes/4/keys)
	}
	return typ
}

// mysqlSpelling matches a type as COLUMN_TYPE writes it. It rejects anything that could smuggle a constraint, a default
// or a statement into the DDL.
var mysqlSpelling = regexp.MustCompile(`^(((tiny|small|medium|big)?int|(tiny|medium|long)?(text|blob)|(var)?(char|binary)|decimal|float|double|bit|` +
	`year|date|time|datetime|timestamp|json|uuid|inet[46]|(multi)?(point|linestring|polygon)|geometry|geom(etry)?collection)` +
	`(\(\d+(,\d+)?\))?( unsigned)?( zerofill)?|(enum|set)\(` + mysqlString + `(,` + mysqlString + `)*\))$`)

const mysqlString = `'([^'\\\x00]|''|\\[\\nr0])*'`

func mysqlNative(_ context.Context, _ session, connector string, c change.Column) (bool, error) {
	large := strings.HasSuffix(c.Native, "text") || strings.HasSuffix(c.Native, "blob")
	return (connector == "mysql" || connector == "mariadb") && !(c.Key && large) && mysqlSpelling.MatchString(c.Native), nil
}

func mysqlNumber(c *column, text string) (any, error) {
	// Pass integers as numbers. Given text, a BIT column would read the digits as bytes, and a YEAR column would read 0
	// as 2000.
	if c.kind == change.Int {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			if 0 < n && n < 100 && strings.HasPrefix(c.declared, "year") {
				return nil, fmt.Errorf("the year %d lacks its century", n)
			}
			return n, nil
		}
		return strconv.ParseUint(text, 10, 64)
	}
	// Round to float32 here. The server would parse the text as a double, and get a different number or one that is out
	// of range.
	if c.single {
		return strconv.ParseFloat(text, 32)
	}
	return text, nil
}

// guardMySQL takes a named lock for altering a table. The lock belongs to the session, so even if the task is killed,
// the lock is held until its running statement ends.
func guardMySQL(ctx context.Context, s session, t *table) (release func(), err error) {
	lock := fmt.Sprintf("millrace:%x", xxhash.Sum64String(t.name.String()))
	var got sql.NullBool
	if err := each(ctx, s, "SELECT GET_LOCK(?, 300)", []any{lock}, []any{&got}, func() {}); err != nil {
		return nil, err
	}
	if !got.Bool {
		return nil, errors.New("another task has been altering it for five minutes")
	}
	// An error from the release is ignored: the next statement will fail too, and the lock ends with the session.
	return func() { _, _ = s.ExecContext(ctx, "DO RELEASE_LOCK(?)", lock) }, nil
}
