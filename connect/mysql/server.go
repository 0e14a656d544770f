// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	proto "github.com/go-mysql-org/go-mysql/mysql"
)

// A server is the connection for metadata queries, with the server's settings.
type server struct {
	*conn
	dialer   *dialer
	log      *slog.Logger
	settings map[string]string
	status   string // the SHOW statement that returns the end of the log on this server
	charsets map[string]*charset
}

// check reads the server's settings, and returns an error for each setting that keeps changes out of the binary log.
func (s *server) check() (err error) {
	s.settings, err = s.variables("SHOW GLOBAL VARIABLES WHERE Variable_name IN ('log_bin', 'binlog_format', 'binlog_row_image', " +
		"'binlog_row_value_options', 'binlog_row_metadata', 'sync_binlog', 'server_uuid', 'lower_case_table_names', 'innodb_native_foreign_keys')")
	if err != nil {
		return err
	}
	if s.settings["log_bin"] != "ON" {
		return errors.New("the server has no binary log: start it with --log-bin --binlog-format=ROW")
	}
	var errs []error
	for _, want := range [][2]string{{"binlog_format", "ROW"}, {"binlog_row_image", "FULL"}, {"binlog_row_value_options", ""}} {
		if has, ok := s.settings[want[0]]; ok && has != want[1] {
			errs = append(errs, fmt.Errorf("the server's %s is %s: SET GLOBAL %[1]s = '%[3]s', put it into the server's config too, "+
				"and let its clients reconnect", want[0], has, want[1]))
		}
	}
	s.status = "SHOW MASTER STATUS"
	if _, err = s.query(s.status); code(err) == proto.ER_PARSE_ERROR { // MySQL 8.4 has renamed the statement
		s.status = "SHOW BINARY LOG STATUS"
	}
	return errors.Join(errs...)
}

// checkLogged returns an error if the server keeps a database out of its log.
func (s *server) checkLogged(database string) error {
	row, err := s.logStatus()
	if err != nil {
		return err
	}
	if only := row[2]; only != "" && !slices.Contains(strings.Split(only, ","), database) ||
		only == "" && slices.Contains(strings.Split(row[3], ","), database) {
		return fmt.Errorf("the server does not log database %s: change its binlog_do_db or binlog_ignore_db, or exclude the database", database)
	}
	return nil
}

func (s *server) logStatus() ([]string, error) {
	rows, err := s.query(s.status)
	if err == nil && (len(rows) != 1 || len(rows[0]) < 4) {
		err = fmt.Errorf("%s: the server names no binary log", s.status)
	}
	if err != nil {
		return nil, err
	}
	return rows[0], nil
}

// logEnd returns the end of the binary log.
func (s *server) logEnd() (point, error) {
	row, err := s.logStatus()
	if err != nil {
		return point{}, err
	}
	return parsePoint(row[0], row[1])
}

// logFiles returns the end of each file of the binary log, in order.
func (s *server) logFiles() ([]point, error) {
	rows, err := s.query("SHOW BINARY LOGS")
	ends := make([]point, len(rows))
	for i := 0; i < len(rows) && err == nil; i++ {
		ends[i], err = parsePoint(rows[i][0], rows[i][1])
	}
	return ends, err
}

// tables lists the tables that the user may see.
func (s *server) tables() ([]name, error) {
	rows, err := s.query("SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')")
	names := make([]name, len(rows))
	for i, row := range rows {
		names[i] = s.fold(name{row[0], row[1]})
	}
	return names, err
}

// fold lowercases a name if the server's table names are case-insensitive.
func (s *server) fold(n name) name {
	if s.settings["lower_case_table_names"] == "0" {
		return n
	}
	return name{strings.ToLower(n.Database), strings.ToLower(n.Table)}
}

// A name names a table, or a whole database if Table is "".
type name struct {
	Database string `json:"db"`
	Table    string `json:"table"`
}

func (n name) String() string { return n.Database + "." + n.Table }

func (n name) quoted() string { return quote(n.Database) + "." + quote(n.Table) }

func (n name) compare(other name) int {
	return cmp.Or(cmp.Compare(n.Database, other.Database), cmp.Compare(n.Table, other.Table))
}

func quote(identifier string) string { return "`" + strings.ReplaceAll(identifier, "`", "``") + "`" }

// A point is a place between two events of the binary log. The zero value is before all others.
type point struct {
	File string `json:"file"`
	Pos  uint64 `json:"pos"`
}

func parsePoint(file, pos string) (point, error) {
	n, err := strconv.ParseUint(pos, 10, 64)
	if err != nil {
		return point{}, fmt.Errorf("position in binary log %q: %w", file, err)
	}
	return point{file, n}, nil
}

// before reports whether p is earlier in the log than q. It compares the lengths of the file names first, because
// binlog.1000000 follows binlog.999999.
func (p point) before(q point) bool {
	return cmp.Or(cmp.Compare(len(p.File), len(q.File)), cmp.Compare(p.File, q.File), cmp.Compare(p.Pos, q.Pos)) < 0
}

func (p point) String() string { return p.File + ":" + strconv.FormatUint(p.Pos, 10) }
