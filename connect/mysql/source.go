// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	_ "github.com/go-sql-driver/mysql" // the driver of the SQL sink

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/namelist"
)

// Source reads the tables of one server into the topics Prefix.database.table.
type Source struct {
	URL      string `connect:"url,secret" doc:"mysql://user:password@host:port/database. With a database, only its tables are read."`
	Host     string `connect:"database.hostname" doc:"The server, or the path of its socket, overriding the one in url."`
	Port     uint16 `connect:"database.port" doc:"The port, overriding the one in url. The default is 3306."`
	User     string `connect:"database.user" doc:"The user, overriding the one in url."`
	Password string `connect:"database.password,secret" doc:"The password, overriding the one in url."`
	SSLMode  string `connect:"database.ssl.mode" default:"preferred" oneof:"disabled,preferred,required,verify_ca,verify_identity" doc:"Whether to use TLS, and what to verify."`
	SSLCA    string `connect:"database.ssl.ca" doc:"A PEM file of the certificate authorities to trust, instead of the system's."`
	SSLCert  string `connect:"database.ssl.cert" doc:"A PEM file with the client's certificate."`
	SSLKey   string `connect:"database.ssl.key" doc:"A PEM file with the key of that certificate."`
	ServerID uint32 `connect:"database.server.id" doc:"An id that no other replica of the server has. The default is a random one."`

	Prefix           string   `connect:"topic.prefix,required" alias:"database.server.name" doc:"The prefix of the topic names."`
	Databases        []string `connect:"database.include.list" doc:"Regular expressions for the databases to read. The default is all but the server's own."`
	ExcludeDatabases []string `connect:"database.exclude.list" doc:"Regular expressions for the databases to leave out."`
	Tables           []string `connect:"table.include.list" doc:"Regular expressions for the tables to read, as database.table. The default is all."`
	ExcludeTables    []string `connect:"table.exclude.list" doc:"Regular expressions for the tables to leave out."`
	Columns          []string `connect:"column.include.list" doc:"Regular expressions for the columns to send, as database.table.column. The default is all."`
	ExcludeColumns   []string `connect:"column.exclude.list" doc:"Regular expressions for the columns to leave out."`

	Snapshot     string        `connect:"snapshot.mode" default:"initial" oneof:"initial,when_needed,no_data,never" doc:"when_needed starts over if the binary log can't be continued. no_data and never leave out the rows that exist at the start."`
	SchemaChange string        `connect:"schema.change.mode" oneof:"snapshot,ignore" doc:"Whether a table that was altered or renamed gets a new snapshot. The default is snapshot. If snapshot.mode is no_data or never, the default is ignore."`
	Cascades     string        `connect:"cascading.keys" default:"fail" oneof:"fail,ignore" doc:"Whether the source stops if a table has a foreign key with an action such as ON DELETE CASCADE. The server does not log the rows that such an action changes."`
	LockTimeout  time.Duration `connect:"snapshot.lock.timeout.ms" default:"10s" doc:"How long to wait for the lock of a table."`
	Timeout      time.Duration `connect:"database.timeout.ms" alias:"connect.timeout.ms" default:"1m" doc:"How long to wait for a response from the server."`

	// These options are accepted for compatibility with Debezium configs.
	History       map[string]string `connect:"schema.history.internal" doc:"No effect: the columns are kept with the offsets."`
	SchemaChanges bool              `connect:"include.schema.changes" doc:"No effect: each event has its table's columns."`
}

// Plugins returns the source "mysql".
func Plugins() connect.Plugins {
	return connect.Plugins{{
		Name:    "mysql",
		Aliases: []string{"mariadb", "io.debezium.connector.mysql.MySqlConnector", "io.debezium.connector.mariadb.MariaDbConnector"},
		Doc:     "Reads a snapshot of the tables of MySQL or MariaDB, then their changes.",
		Value:   Source{},
	}}
}

// MaxTasks returns 1, because a server has only one binary log.
func (Source) MaxTasks() int { return 1 }

// Check validates the options without connecting.
func (s Source) Check() error {
	to, addressErr := s.address()
	_, filterErr := s.newFilter(to.database)
	errs := []error{addressErr, filterErr}
	if !regexp.MustCompile(`^[\w.-]{1,200}$`).MatchString(s.Prefix) {
		errs = append(errs, fmt.Errorf("topic.prefix: %q must be 1 to 200 letters, digits, dots, _ and -", s.Prefix))
	}
	if (s.SSLCert == "") != (s.SSLKey == "") {
		errs = append(errs, errors.New("database.ssl.cert and database.ssl.key: give both or neither"))
	}
	if s.SSLCA != "" && !strings.HasPrefix(s.SSLMode, "verify") {
		errs = append(errs, errors.New("database.ssl.ca: it needs database.ssl.mode verify_ca or verify_identity"))
	}
	return errors.Join(errs...)
}

// Follows implements [connect.Follower].
func (Source) Follows() bool { return true }

// Read sends the pending snapshots, and then changes until ctx ends.
func (s Source) Read(ctx context.Context, task *connect.Task, out connect.Output) error {
	s, err := connect.Complete(s)
	if err != nil {
		return err
	}
	if err = capture(ctx, s, task.Log, out); ctx.Err() != nil {
		return ctx.Err() // err only says that the connections were closed
	}
	return err
}

// snapshotsAltered reports whether a table gets a snapshot after its definition has changed.
func (s Source) snapshotsAltered() bool {
	return s.SchemaChange == "snapshot" || s.SchemaChange == "" && !s.changesOnly()
}

func (s Source) changesOnly() bool { return s.Snapshot == "no_data" || s.Snapshot == "never" }

// A filter selects tables and columns.
type filter struct {
	database                   string // the database in the URL, or ""
	databases, tables, columns namelist.Filter
}

func (s Source) newFilter(database string) (filter, error) {
	databases, badDatabases := namelist.New("database", s.Databases, s.ExcludeDatabases)
	tables, badTables := namelist.New("table", s.Tables, s.ExcludeTables)
	columns, badColumns := namelist.New("column", s.Columns, s.ExcludeColumns)
	return filter{database, databases, tables, columns}, errors.Join(badDatabases, badTables, badColumns)
}

func (f filter) has(n name) bool {
	return !slices.Contains([]string{"mysql", "sys", "information_schema", "performance_schema"}, n.Database) &&
		(f.database == "" || f.database == n.Database) && f.databases.Has(n.Database) && f.tables.Has(n.String())
}

// Compression returns "snappy". Events compress well, because each repeats its table's columns.
func (Source) Compression() string { return "snappy" }

// KeepsHistory returns true, so that the topics are created with unlimited retention. A sink that is added later needs
// the snapshot and all changes since.
func (Source) KeepsHistory() bool { return true }
