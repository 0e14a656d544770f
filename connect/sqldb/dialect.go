// SPDX-License-Identifier: Apache-2.0

package sqldb

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/connect/change"
)

// A dialect holds everything that differs between databases.
type dialect struct {
	quoteMark   string
	numbered    string // the prefix of a parameter's number; "" if parameters are "?"
	maxParams   int    // per multi-row statement
	nameFits    func(name string) bool
	foldsCase   bool   // column names are case-insensitive
	prologue    string // the first statement of a transaction, or ""
	shareLock   string // the suffix of a SELECT that takes a shared lock; "" if there is none
	tableSuffix string // the suffix of CREATE TABLE
	nullable    string // the suffix of the definition of a column that is not part of the key
	overriding  string // the text before VALUES in an INSERT

	savepoints    bool     // a transaction can roll back a failed statement and continue
	checkDeferred []string // statements that check deferred constraints before the commit; it may be empty

	// describe fills in the columns and keys of a table. It leaves them empty if there is no such table.
	describe func(ctx context.Context, s session, t *table) error
	// columnType returns the SQL type for a column. The parameter keys is the number of primary key columns.
	columnType func(c change.Column, keys int) string
	// native reports whether a column's type in the source database also exists in this database, and is safe to put in
	// a statement. The function may be nil.
	native func(ctx context.Context, s session, connector string, c change.Column) (bool, error)
	// retype returns the ALTER TABLE clauses that change a column's type. The function is nil if the database's ALTER
	// TABLE can only add a column.
	retype func(c *column, typ string, key, empty bool) string
	// dropKey returns the clause that drops the primary key.
	dropKey func(t *table) string
	// onConflict returns the clause that makes an INSERT an upsert. It may be nil.
	onConflict func(key, others []*column) string
	// oneRow returns the SQL to put before and after a WHERE condition, so that the statement affects only one of the
	// matching rows. The function may be nil.
	oneRow func(t *table) (before, after string)
	// number converts the text of a number to a statement argument.
	number func(c *column, text string) (any, error)
	// causedByData reports whether an error is caused by a statement's values, or by column names or types.
	causedByData func(err error) bool
	// guardDDL takes a lock that keeps other tasks from altering a table. It is nil unless DDL commits the transaction
	// implicitly, and so releases the transaction's own locks.
	guardDDL func(ctx context.Context, s session, t *table) (release func(), err error)
}

func (d *dialect) quote(identifier string) string {
	return d.quoteMark + strings.ReplaceAll(identifier, d.quoteMark, d.quoteMark+d.quoteMark) + d.quoteMark
}

func (d *dialect) qualify(n name) string {
	if n.schema == "" {
		return d.quote(n.table)
	}
	return d.quote(n.schema) + "." + d.quote(n.table)
}

func (d *dialect) nullability(key bool) string {
	if key {
		return " NOT NULL"
	}
	return d.nullable
}

// checkName rejects a name that the database would truncate or does not allow.
func (d *dialect) checkName(name string) error {
	if name == "" || strings.ContainsRune(name, 0) || !utf8.ValidString(name) || !d.nameFits(name) {
		return dataError{fmt.Errorf("%.200q can't be a name in this database: it is empty, too long or has a character that is not allowed", name)}
	}
	return nil
}

// A dataError is a permanent error caused by one of the records in a batch. The sink finds that record and rejects it.
// All other errors restart the task.
type dataError struct{ error }

func (r dataError) Unwrap() error { return r.error }

func isDataError(err error) bool {
	_, ok := errors.AsType[dataError](err)
	return ok
}

// asTaskError turns a dataError into a plain error, which restarts the task instead of rejecting a record.
func asTaskError(err error) error {
	if isDataError(err) {
		return errors.New(err.Error())
	}
	return err
}

// classify wraps a statement's error in a dataError if the data caused it.
func (d *dialect) classify(err error) error {
	if err != nil && d.causedByData(err) {
		return dataError{err}
	}
	return err
}

// sqlState returns the SQLSTATE code of an error, or "".
func sqlState(err error) string {
	type stated interface {
		error
		SQLState() string
	}
	if e, ok := errors.AsType[stated](err); ok {
		return e.SQLState()
	}
	return ""
}

// badData reports whether a SQLSTATE is a data exception or a constraint violation.
func badData(state string) bool {
	return strings.HasPrefix(state, "22") || strings.HasPrefix(state, "23")
}

// onConflict is the upsert of PostgreSQL and SQLite.
func onConflict(key, others []*column) string {
	clause := " ON CONFLICT (" + list(key, "%s") + ") DO "
	if len(others) == 0 {
		return clause + "NOTHING"
	}
	return clause + "UPDATE SET " + list(others, "%[1]s = excluded.%[1]s")
}

// list formats the name of each column, and puts commas between them.
func list(columns []*column, format string) string {
	items := make([]string, len(columns))
	for i, c := range columns {
		items[i] = fmt.Sprintf(format, c.quoted)
	}
	return strings.Join(items, ", ")
}

// exceedsInt64 reports whether a source's integer column may hold values above the int64 range.
func exceedsInt64(c change.Column) bool {
	return c.Type == change.Int && (c.Native == "bit(64)" || strings.HasPrefix(c.Native, "bigint") && strings.Contains(c.Native, "unsigned"))
}
