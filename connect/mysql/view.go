// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"errors"
	"fmt"
	"maps"
)

const (
	openView   = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"
	quietTries = 100 // for a pause in XA transactions, each of up to four round trips
)

// freeze gives c a view of a table that stays as it is, and returns the point of the log that the view equals.
func (r *reader) freeze(c *conn, n name, engine string) (at point, err error) {
	switch {
	case engine != "InnoDB": // it keeps no versions of rows
		if err := c.exec("LOCK TABLES " + n.quoted() + " READ"); err != nil {
			return at, fmt.Errorf("a table of %s needs a lock, so the user needs the privilege LOCK TABLES: %w", engine, err)
		}
		return r.server.logEnd()
	case c.mariaDB():
		if err = r.server.viewBetweenXACommits(c); err == nil {
			at, err = c.viewPoint()
		}
	default: // MySQL does not tell the point of a view, so writers must wait while it is taken
		if err := r.server.exec("FLUSH TABLES " + n.quoted() + " WITH READ LOCK"); err != nil {
			return at, fmt.Errorf("MySQL needs a short lock, so the user needs the privileges RELOAD and LOCK TABLES: %w", err)
		}
		if err = c.exec(openView); err == nil {
			at, err = r.server.logEnd()
		}
		err = errors.Join(err, r.server.exec("UNLOCK TABLES"))
	}
	if err != nil {
		return at, err
	}
	return at, c.hold(n)
}

// viewBetweenXACommits opens a view of MariaDB while no XA COMMIT runs. The server logs that statement before InnoDB
// commits, and does not order a view with the two: the view's point could be behind a transaction that its rows lack.
// Commits are held up only if the server has no pause in its XA transactions.
func (s *server) viewBetweenXACommits(c *conn) error {
	for range quietTries {
		if quiet, err := s.viewInPause(c); err != nil || quiet {
			return err
		}
	}
	if err := s.exec("BACKUP STAGE START"); err != nil {
		return fmt.Errorf("with prepared XA transactions, MariaDB needs a short lock, so the user needs the privilege RELOAD: %w", err)
	}
	err := s.exec("BACKUP STAGE BLOCK_COMMIT")
	if err == nil {
		err = c.exec(openView)
	}
	return errors.Join(err, s.exec("BACKUP STAGE END"))
}

// viewInPause opens a view, and reports whether it is sure that no XA COMMIT ran meanwhile. The server counts the
// statement at its start, and lists its transaction as prepared until its end.
func (s *server) viewInPause(c *conn) (bool, error) {
	const begun = "SHOW GLOBAL STATUS LIKE 'Com_xa_commit'"
	before, err := s.variables(begun)
	if err != nil {
		return false, err
	}
	if prepared, err := s.query("XA RECOVER"); err != nil || len(prepared) > 0 {
		return false, err
	}
	if err := c.exec(openView); err != nil {
		return false, err
	}
	after, err := s.variables(begun)
	return maps.Equal(before, after), err
}

// viewPoint returns the point of a consistent snapshot of MariaDB. It asks until two answers agree, as a guard against
// the SHOW STATUS of another session, which shares these variables.
func (c *conn) viewPoint() (point, error) {
	for last := (point{}); ; {
		status, err := c.variables("SHOW SESSION STATUS LIKE 'binlog_snapshot_%'")
		if err != nil {
			return last, err
		}
		at, err := parsePoint(status["binlog_snapshot_file"], status["binlog_snapshot_position"])
		if err != nil || at == last {
			return at, err
		}
		last = at
	}
}
