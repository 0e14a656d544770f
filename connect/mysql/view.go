// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"errors"
	"fmt"
	"maps"
)

const (
	openView   = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"
	quietTries = 100 // attempts to open a view between XA transactions; each takes up to four round trips
)

// openReadView starts a consistent read of a table on c, for a snapshot. It returns the position in the binary log that
// matches the rows that c then sees (its view).
func (r *reader) openReadView(c *conn, n name, engine string) (at point, err error) {
	switch {
	case engine != "InnoDB": // other engines keep no row versions, so lock the table
		if err := c.exec("LOCK TABLES " + n.quoted() + " READ"); err != nil {
			return at, fmt.Errorf("a table of %s needs a lock, so the user needs the privilege LOCK TABLES: %w", engine, err)
		}
		return r.server.logEnd()
	case c.mariaDB():
		if err = r.server.viewBetweenXACommits(c); err == nil {
			at, err = c.viewPoint()
		}
	default: // MySQL does not report a view's log position, so block writers while opening the view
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
	return at, c.lockMetadata(n)
}

// viewBetweenXACommits opens a view on MariaDB at a moment when no XA COMMIT is running. The server logs an XA COMMIT
// before InnoDB commits it, so a view opened in between would lack rows that precede its log position. The function
// first waits for a pause in the XA transactions. If there is none, it blocks commits.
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

// viewInPause opens a view, and reports whether it is certain that no XA COMMIT ran meanwhile. An XA COMMIT that starts
// during the call raises the counter Com_xa_commit. One that started earlier shows in XA RECOVER, which lists its
// transaction until the commit ends.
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

// viewPoint returns the log position of a MariaDB consistent snapshot. It queries until two results agree, because a
// concurrent SHOW STATUS in another session can overwrite the variables that hold the position.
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
