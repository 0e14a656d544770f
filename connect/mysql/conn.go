// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/client"
	proto "github.com/go-mysql-org/go-mysql/mysql"
)

// A dialer opens connections to one server.
type dialer struct {
	address
	tls               *tls.Config
	tlsOptional       bool
	timeout, lockWait time.Duration
}

// A conn is a session in utf8mb4 and UTC. It is closed when the context passed to dial ends.
type conn struct {
	client *client.Conn
	socket *socket
	stop   func() bool
}

func (d *dialer) dial(ctx context.Context) (*conn, error) {
	c, err := d.handshake(ctx, d.tls)
	if err != nil && d.tlsOptional && strings.Contains(err.Error(), "does not support TLS") { // the library has no error type for this
		c, err = d.handshake(ctx, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", d.target, err)
	}
	noLimit := "max_execution_time = 0"
	if c.mariaDB() {
		noLimit = "max_statement_time = 0"
	}
	// The timeouts are long because the server must keep waiting while the source is held up by a slow broker, or is
	// reading from another connection.
	err = c.exec("SET NAMES utf8mb4", "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ", fmt.Sprintf(
		"SET time_zone = '+00:00', sql_mode = '', autocommit = 1, sql_big_selects = 1, sql_select_limit = 18446744073709551615, "+
			"net_write_timeout = 86400, wait_timeout = 2147483, lock_wait_timeout = %d, %s", max(1, d.lockWait/time.Second), noLimit))
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (d *dialer) handshake(ctx context.Context, config *tls.Config) (*conn, error) {
	raw, err := (&net.Dialer{Timeout: d.timeout}).DialContext(ctx, d.network, d.target)
	if err != nil {
		return nil, err
	}
	c := &conn{socket: &socket{Conn: raw, timeout: d.timeout}, stop: context.AfterFunc(ctx, func() { _ = raw.Close() })}
	c.client, err = client.ConnectWithDialer(ctx, d.network, d.target, d.user, d.password, "",
		func(context.Context, string, string) (net.Conn, error) { return c.socket, nil },
		func(c *client.Conn) error {
			c.SetTLSConfig(config)
			return c.SetCollation("utf8mb4_general_ci")
		})
	if err != nil {
		c.close()
		return nil, c.explain(err)
	}
	c.socket.timeout += d.lockWait // the server is silent while it waits for a lock
	return c, nil
}

func (c *conn) close() {
	if c.stop() && c.client != nil && c.socket.err == nil {
		_ = c.client.Quit() // avoids a warning in the server's log
	}
	_ = c.socket.Close()
}

func (c *conn) mariaDB() bool { return strings.Contains(c.client.GetServerVersion(), "MariaDB") }

func (c *conn) exec(statements ...string) error {
	for _, statement := range statements {
		if _, err := c.query(statement); err != nil {
			return err
		}
	}
	return nil
}

// query returns a small result as text. NULL is "".
func (c *conn) query(statement string, args ...any) ([][]string, error) {
	result, err := c.client.Execute(statement, args...)
	if err != nil {
		return nil, fmt.Errorf("%.80s: %w", statement, c.explain(err))
	}
	defer result.Close()
	if result.Resultset == nil {
		return nil, nil
	}
	rows := make([][]string, len(result.Values))
	for i := range rows {
		for j := range result.Fields {
			text, _ := result.GetString(i, j) // the indexes are in range
			rows[i] = append(rows[i], strings.Clone(text))
		}
	}
	return rows, nil
}

// variables runs a SHOW statement that returns names and values. It lowercases the names.
func (c *conn) variables(show string) (map[string]string, error) {
	rows, err := c.query(show)
	values := map[string]string{}
	for _, row := range rows {
		values[strings.ToLower(row[0])] = row[1]
	}
	return values, err
}

// explain returns the socket's error instead of err, if there is one. The MySQL client library keeps only the text of
// that error.
func (c *conn) explain(err error) error {
	if err != nil && c.socket.err != nil {
		return c.socket.err
	}
	return err
}

// code returns the MySQL error number of err, or 0.
func code(err error) uint16 {
	if e, ok := errors.AsType[*proto.MyError](err); ok {
		return e.Code
	}
	return 0
}

// These are the times without data after which a socket calls its idle function, in which the source commits. The short
// time applies if records are waiting for a commit. Otherwise the commit would only store a newer log position, and the
// long time keeps such commits rare.
const (
	idleAfter       = 25 * time.Millisecond
	urgentIdleAfter = time.Millisecond
)

// A socket is a connection that detects when the server is idle, and when it has stopped responding.
type socket struct {
	net.Conn
	timeout time.Duration
	idle    func() error // if set, called when no data has arrived for a short time
	urgent  bool         // records are waiting for a commit, so use urgentIdleAfter
	err     error        // why a read has failed
}

func (s *socket) Read(p []byte) (int, error) {
	if s.idle != nil {
		wait := idleAfter
		if s.urgent {
			wait = urgentIdleAfter
		}
		if n, err := s.readWithin(p, wait); n > 0 {
			return n, err
		}
		s.urgent = false
		if s.err = s.idle(); s.err != nil {
			return 0, s.err
		}
	}
	n, err := s.readWithin(p, s.timeout)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.err = fmt.Errorf("the server has not responded for %v (database.timeout.ms)", s.timeout)
	} else if err != nil {
		s.err = fmt.Errorf("the connection is lost: %w", err)
	}
	return n, err
}

func (s *socket) readWithin(p []byte, wait time.Duration) (int, error) {
	if err := s.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return 0, err
	}
	return s.Conn.Read(p)
}
