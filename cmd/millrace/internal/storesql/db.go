// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"strings"

	"modernc.org/sqlite"
)

// An API sends GET requests to an application. If the application rejects a request's parameters, the error has a
// method BadRequest that returns true.
type API interface {
	// Open returns the body of a successful response. path may have a query.
	Open(ctx context.Context, path string) (io.ReadCloser, error)
}

// A DB runs statements, one at a time. It is safe for concurrent use. SQLite has one memory limit for the whole
// process, so a process must not use two DBs at the same time.
type DB struct {
	api    API
	limits Limits
	driver *sqlite.Driver
	// smallBytes is the size up to which a response is kept although it was asked for only once.
	smallBytes int

	turn    chan struct{} // full while a statement runs
	running *statement    // belongs to the holder of turn
	visited int           // rows that tables have given to SQLite; tests bound it
}

// A Result is the complete result of a statement. A value is nil, an int64, a float64, a string or a []byte.
type Result struct {
	Columns []string
	Rows    [][]driver.Value
}

// New returns a DB. It must be called before anything else in the process uses SQLite.
func New(api API, limits Limits) (*DB, error) {
	if err := countHeap(); err != nil {
		return nil, err
	}
	db := &DB{api: api, limits: limits, driver: new(sqlite.Driver), smallBytes: 64 << 10, turn: make(chan struct{}, 1)}
	return db, errors.Join(
		db.driver.RegisterModule(moduleName, module{db}),
		db.driver.RegisterScalarFunction(runFunction, 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
			db.running.inner()
			return nil, nil
		}))
}

// Tables returns the tables that the application has now.
func (db *DB) Tables(ctx context.Context) ([]*Table, error) {
	ctx, cancel := db.limits.deadline(ctx)
	defer cancel()
	tables, err := readTables(ctx, db.api)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return tables, err
}

// Query runs one statement. The error is a [*LimitError] if the statement exceeds a limit, and a [*StatementError] if
// SQLite rejects it.
func (db *DB) Query(ctx context.Context, text string) (*Result, error) {
	statements, rest := Split(text)
	if rest != "" {
		statements = append(statements, rest)
	}
	switch {
	case len(text) > MaxStatementBytes:
		return nil, &StatementError{"the statement is longer than 1 MiB"}
	case strings.ContainsRune(text, 0):
		return nil, &StatementError{"the statement contains a zero byte"}
	case len(statements) == 0:
		return nil, &StatementError{"the statement is empty"}
	case len(statements) > 1:
		return nil, &StatementError{"give only one statement at a time"}
	}
	select {
	case db.turn <- struct{}{}:
		defer func() { db.running = nil; <-db.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	ctx, cancel := db.limits.deadline(ctx)
	defer cancel()
	result, err := db.query(ctx, statements[0])
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return result, err
}

// MaxStatementBytes is the length of the longest statement.
const MaxStatementBytes = 1 << 20

// query gives each statement a connection and a schema of its own, because the application may have been upgraded.
func (db *DB) query(ctx context.Context, text string) (_ *Result, err error) {
	tables, err := readTables(ctx, db.api)
	if err != nil {
		return nil, err
	}
	// Without _dqs, a misspelt name in double quotes would be a string. With temporary data in memory, the memory
	// limit covers sorting too.
	opened, err := db.driver.Open(":memory:?_dqs=0&_pragma=temp_store(memory)")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, opened.Close()) }()
	conn, ok := opened.(connection)
	if !ok {
		return nil, errors.New("the SQLite driver has no authorizer")
	}
	db.running = newStatement(ctx, db, conn, text, tables)
	return db.running.run()
}

// A connection is a connection of the driver. Package database/sql is not used, since it allows no nested statement.
type connection interface {
	sqlite.ExecQuerierContext
	sqlite.AuthorizerRegisterer
}
