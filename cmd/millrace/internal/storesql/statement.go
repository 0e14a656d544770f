// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// A StatementError means that a statement is invalid, or is not a query.
type StatementError struct{ text string }

func (e *StatementError) Error() string { return e.text }

var errReadOnly = &StatementError{"the stores are read-only: only SELECT, VALUES and EXPLAIN are allowed"}

// errRestart ends an attempt, after a table has changed the conditions that it accepts. A table does so once for
// joins and once for each column at most, so the attempts end.
var errRestart = errors.New("the statement must be planned again")

// A statement is the state of a running statement. Only the goroutine that runs it uses it.
type statement struct {
	ctx context.Context // the calls from SQLite have no context of their own
	*DB
	conn   connection
	text   string
	tables []*virtualTable
	budget budget

	collates     bool // a comparison of texts may not be bytewise
	inSubquery   bool // an IN may compare with an affinity that is not its column's
	usersTurn    bool // the authorizer is asked about the user's text
	denied       bool
	result       *Result
	err, failure error // what SQLite returned, and the first error of a table, whose type SQLite loses
}

// The patterns may also match in a string or a comment, which costs only speed.
var (
	collateWord = regexp.MustCompile(`(?i)collate`)
	inWord      = regexp.MustCompile(`(?i)\bin\b`)
	inList      = regexp.MustCompile(`(?i)\bin\s*\(\s*-?['\d]`)
)

func newStatement(ctx context.Context, db *DB, conn connection, text string, tables []*Table) *statement {
	s := &statement{
		ctx: ctx, DB: db, conn: conn, text: text, budget: budget{limits: db.limits},
		collates:   collateWord.MatchString(text),
		inSubquery: len(inWord.FindAllStringIndex(text, -1)) > len(inList.FindAllStringIndex(text, -1)),
	}
	for _, t := range tables {
		s.tables = append(s.tables, newVirtualTable(s, t))
	}
	return s
}

// runFunction is the SQL function within which the user's statement runs. The driver interrupts a statement only
// until its first row. SQLite interrupts all running statements together, so the outer one keeps the inner one
// interruptible to its end.
const runFunction = "millrace_run"

func (s *statement) run() (*Result, error) {
	var setup strings.Builder
	text := lowerASCII(s.text)
	for i, t := range s.tables {
		// To create a table takes longer than a lookup, so only those that the statement may name are created.
		if strings.Contains(text, lowerASCII(t.Name)) || strings.ContainsAny(t.Name, "\"'`") || strings.Contains(text, "sqlite_") {
			fmt.Fprintf(&setup, "CREATE VIRTUAL TABLE %s USING %s(%d);", quote(t.Name), moduleName, i)
		}
	}
	if _, err := s.conn.ExecContext(s.ctx, setup.String()+"PRAGMA query_only = true", nil); err != nil {
		return nil, fmt.Errorf("create the tables: %w", err)
	}
	if err := s.conn.RegisterAuthorizer(s.authorize); err != nil {
		return nil, err
	}
	for {
		s.budget.begin()
		_, err := s.conn.ExecContext(s.ctx, "SELECT "+runFunction+"()", nil)
		s.budget.end()
		if !errors.Is(s.failure, errRestart) {
			if err := s.explain(cmp.Or(s.failure, s.err, err)); err != nil {
				return nil, err
			}
			return s.result, nil
		}
		s.result, s.err, s.failure = nil, nil, nil
		for _, t := range s.tables {
			t.reads.reset()
		}
	}
}

// inner is the body of runFunction.
func (s *statement) inner() {
	s.usersTurn = true
	s.result, s.err = s.collect()
	s.usersTurn = false
}

func (s *statement) collect() (_ *Result, err error) {
	// With a context that can end, the driver would remove the outer statement's progress handler.
	rows, err := s.conn.QueryContext(context.WithoutCancel(s.ctx), s.text, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, rows.Close()) }()
	result := &Result{Columns: rows.Columns()}
	if len(result.Columns) == 0 { // such as DROP TABLE IF EXISTS, which had nothing to do
		return nil, errReadOnly
	}
	for {
		row := make([]driver.Value, len(result.Columns))
		switch err := rows.Next(row); {
		case errors.Is(err, io.EOF):
			return result, nil
		case err != nil:
			return nil, err
		case len(result.Rows) == s.budget.limits.Rows:
			return nil, s.budget.limits.tooManyResults()
		}
		size := sliceBytes
		for _, v := range row {
			size += sizeOf(v)
		}
		if err := s.budget.hold(size); err != nil {
			return nil, err
		}
		result.Rows = append(result.Rows, row)
	}
}

// authorize is SQLite's authorizer. It allows only reading.
func (s *statement) authorize(action sqlite.AuthorizerActionCode, _, name, _, _ string) sqlite.AuthorizerReturnCode {
	switch action {
	case sqlite.AuthSelect, sqlite.AuthRead, sqlite.AuthRecursive:
		return sqlite.AuthorizerOK
	case sqlite.AuthFunction:
		if name == runFunction && s.usersTurn {
			return sqlite.AuthorizerDeny
		}
		return sqlite.AuthorizerOK
	default:
		s.denied = true
		return sqlite.AuthorizerDeny
	}
}

// fail records the error of a table, and returns it.
func (s *statement) fail(err error) error {
	s.failure = cmp.Or(s.failure, err)
	return err
}

// driverText matches what the driver adds to SQLite's message.
var driverText = regexp.MustCompile(`^SQL logic error: | \(\d+\)$`)

// explain converts an error of SQLite to an error of this package.
func (s *statement) explain(err error) error {
	e, ok := errors.AsType[*sqlite.Error](err)
	switch {
	case !ok:
		return err
	case e.Code() == sqlite3.SQLITE_NOMEM:
		return s.budget.limits.tooMuchMemory()
	}
	text := driverText.ReplaceAllString(e.Error(), "")
	switch {
	case s.denied, strings.Contains(text, "cannot VACUUM"), strings.HasSuffix(text, "may not be modified"):
		return errReadOnly
	case strings.HasPrefix(text, "no such table"):
		text += "; " + s.listTables()
	case strings.HasPrefix(text, `near "-"`):
		text += "; write a name with a hyphen in double quotes"
	}
	return &StatementError{text}
}

func (s *statement) listTables() string {
	const most = 20
	var names []string
	for _, t := range s.tables[:min(len(s.tables), most)] {
		names = append(names, Identifier(t.Name))
	}
	switch {
	case len(names) == 0:
		return "the application has no stores"
	case len(s.tables) > most:
		names = append(names, "...")
	}
	return "the tables are " + strings.Join(names, ", ")
}
