// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// lockWait is the default lock_timeout of statements. It is short because the source does not read the replication
// stream while a statement waits.
const lockWait = 500 * time.Millisecond

// settings is the SQL that makes every session format values in the same way, whatever the server, database or role has
// set. It also turns row_security off, so that a row-level policy makes a snapshot fail instead of silently hiding
// rows.
const settings = `
SET search_path = pg_catalog; SET client_encoding = 'UTF8'; SET standard_conforming_strings = on;
SET DateStyle = 'ISO, YMD'; SET TimeZone = 'UTC'; SET IntervalStyle = iso_8601; SET bytea_output = hex;
SET extra_float_digits = 3; SET quote_all_identifiers = off; SET row_security = off; SET jit = off;
SET default_transaction_isolation = 'read committed'; SET lock_timeout = %d; SET wal_sender_timeout = %d;
SELECT set_config(name, '0', false) FROM pg_settings
WHERE name IN ('statement_timeout', 'transaction_timeout', 'idle_session_timeout', 'idle_in_transaction_session_timeout')`

// SQLSTATE codes.
const (
	codeTooManySlots = "53400"
	codeFixed        = "55P02"
	codeLocked       = "55P03"
	codeDeadlock     = "40P01"
	codeNoPrivilege  = "42501"
	codeNoTable      = "42P01"
	codeNoColumn     = "42703"
	codeNoObject     = "42704"
	codeDuplicate    = "42710"
	codeNoSchema     = "3F000"
)

// A conn is a session with a timeout on every read and write.
type conn struct {
	pg          *pgconn.PgConn
	timeout     time.Duration
	readTimeout atomic.Int64 // the timeout of one read, in ns
	silence     atomic.Int64 // how long reads have waited since the last byte, in ns
	hangUp      context.CancelFunc
}

// dial opens a session that ends with ctx.
func (s Source) dial(ctx context.Context, replication bool) (*conn, error) {
	config, err := s.config()
	if err != nil {
		return nil, err
	}
	if replication {
		config.RuntimeParams["replication"] = "database"
	}
	life, hangUp := context.WithCancel(ctx)
	c := &conn{timeout: s.Timeout, hangUp: hangUp}
	c.readTimeout.Store(int64(s.Timeout))
	config.DialFunc = func(_ context.Context, network, addr string) (net.Conn, error) {
		raw, err := (&net.Dialer{Timeout: config.ConnectTimeout}).DialContext(life, network, addr)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(life, func() { _ = raw.Close() })
		return socket{raw, c}, nil
	}
	if c.pg, err = pgconn.ConnectConfig(ctx, config); err != nil {
		hangUp()
		return nil, c.explain(err)
	}
	if err := c.exec(ctx, fmt.Sprintf(settings, lockWait.Milliseconds(), s.Timeout.Milliseconds())); err != nil {
		c.close()
		if hasCode(err, codeNoObject, codeFixed) { // an older server lacks a setting, or has it only globally
			return nil, fmt.Errorf("PostgreSQL 13 or newer is needed: %w", err)
		}
		return nil, fmt.Errorf("set up a session: %w", err)
	}
	return c, nil
}

func (c *conn) close() {
	_ = c.pg.Close(context.Background()) // only sends Terminate
	c.hangUp()
	<-c.pg.CleanupDone()
}

func (c *conn) exec(ctx context.Context, sql string) error {
	return c.explain(c.pg.Exec(ctx, sql).Close())
}

// execAsUser runs a statement with the role's default search_path and row_security, because the user's queries and
// triggers rely on them.
func (c *conn) execAsUser(ctx context.Context, sql string) error {
	return c.exec(ctx, "SET LOCAL search_path TO DEFAULT; SET LOCAL row_security TO DEFAULT; "+sql)
}

// query returns the rows of a query as values of T. The query's columns must be named like T's fields.
func query[T any](ctx context.Context, c *conn, sql string) ([]T, error) {
	result := c.pg.ExecParams(ctx, "SELECT to_json(result) FROM ("+sql+") result", nil, nil, nil, nil).Read()
	if result.Err != nil {
		return nil, c.explain(result.Err)
	}
	rows := make([]T, len(result.Rows))
	for i, row := range result.Rows {
		if err := json.Unmarshal(row[0], &rows[i]); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// value returns the value of a SQL expression, which may be followed by a FROM clause. It returns the zero value if
// there is no row.
func value[T any](ctx context.Context, c *conn, expression string) (T, error) {
	rows, err := query[struct{ Value T }](ctx, c, "SELECT (SELECT "+expression+") AS value")
	if len(rows) == 0 {
		return *new(T), err
	}
	return rows[0].Value, nil
}

var errPending = errors.New("still not so")

// await polls a SQL condition until it is true. It returns errPending after half the timeout.
func (c *conn) await(ctx context.Context, condition string) error {
	end := time.Now().Add(c.timeout / 2)
	delays := backoff.Exponential{First: time.Millisecond, Max: time.Second}
	for try := 1; time.Now().Before(end); try++ {
		if holds, err := value[bool](ctx, c, condition); holds || err != nil {
			return err
		}
		if delays.Wait(ctx, try) != nil {
			return ctx.Err()
		}
	}
	return errPending
}

func (c *conn) silent() bool { return time.Duration(c.silence.Load()) >= c.timeout }

func (c *conn) explain(err error) error {
	if err != nil && c.silent() {
		return fmt.Errorf("the server has not responded for %v (database.timeout.ms): %w", c.timeout, err)
	}
	return err
}

// A socket sets a deadline for each read and write.
type socket struct {
	net.Conn
	of *conn
}

func (s socket) Read(p []byte) (int, error) {
	timeout := s.of.readTimeout.Load()
	_ = s.SetReadDeadline(time.Now().Add(time.Duration(timeout))) // on a closed socket, the Read below fails too
	n, err := s.Conn.Read(p)
	if n > 0 {
		s.of.silence.Store(0)
	} else if timedOut(err) {
		s.of.silence.Add(timeout)
	}
	return n, err
}

func (s socket) Write(p []byte) (int, error) {
	_ = s.SetWriteDeadline(time.Now().Add(s.of.timeout)) // on a closed socket, the Write below fails too
	return s.Conn.Write(p)
}

func timedOut(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// hasCode reports whether err is a server error with one of these SQLSTATE codes or classes.
func hasCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.ContainsFunc(codes, func(code string) bool { return strings.HasPrefix(e.Code, code) })
}

// lockedOrAltered reports whether a statement failed because its table is locked or has just been changed.
func lockedOrAltered(err error) bool {
	return hasCode(err, codeLocked, codeDeadlock, codeNoTable, codeNoColumn, codeNoSchema)
}

func identifier(text string) string { return `"` + strings.ReplaceAll(text, `"`, `""`) + `"` }

// literal quotes text as a SQL string. It relies on standard_conforming_strings, which every session turns on.
func literal(text string) string { return `'` + strings.ReplaceAll(text, `'`, `''`) + `'` }
