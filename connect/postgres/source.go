// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver of the SQL sink

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/internal/namelist"
)

// Plugins returns the source under the name "postgres".
func Plugins() connect.Plugins {
	return connect.Plugins{{
		Name:    "postgres",
		Aliases: []string{"io.debezium.connector.postgresql.PostgresConnector"},
		Doc:     "Reads the tables of a PostgreSQL database, and then their changes.",
		Value:   Source{},
	}}
}

// A Source sends the rows and changes of each table to the topic prefix.schema.table.
type Source struct {
	URL      string `connect:"url,secret" doc:"The database: postgres://user@host:5432/name. Required unless database.hostname is set."`
	Host     string `connect:"database.hostname" doc:"The server, in place of url."`
	Port     uint16 `connect:"database.port" doc:"The port of database.hostname. The default is 5432."`
	Database string `connect:"database.dbname" doc:"The database, overriding the one in url."`
	User     string `connect:"database.user" doc:"The user, overriding the one in url."`
	Password string `connect:"database.password,secret" doc:"The password, overriding the one in url."`
	SSLMode  string `connect:"database.sslmode" oneof:"disable,allow,prefer,require,verify-ca,verify-full" doc:"TLS for database.hostname. The default is prefer."`
	RootCert string `connect:"database.sslrootcert" doc:"The file of trusted certificates, for database.hostname."`
	Cert     string `connect:"database.sslcert" doc:"The file of the client's certificate, for database.hostname."`
	Key      string `connect:"database.sslkey" doc:"The file of the client's key, for database.hostname."`

	Prefix         string   `connect:"topic.prefix,required" doc:"The prefix of the topic names."`
	Tables         []string `connect:"table.include.list" doc:"Regular expressions for schema.table. The default is all tables."`
	ExcludeTables  []string `connect:"table.exclude.list" doc:"Regular expressions for schema.table that are left out."`
	Schemas        []string `connect:"schema.include.list" doc:"Regular expressions for schemas. The default is all schemas."`
	ExcludeSchemas []string `connect:"schema.exclude.list" doc:"Regular expressions for schemas that are left out."`
	Columns        []string `connect:"column.include.list" doc:"Regular expressions for schema.table.column. The default is all columns."`
	ExcludeColumns []string `connect:"column.exclude.list" doc:"Regular expressions for schema.table.column that are left out."`

	Slot        string `connect:"slot.name" doc:"The replication slot. The default is millrace_ and the prefix."`
	Failover    bool   `connect:"slot.failover" doc:"Whether standbys that have sync_replication_slots keep a copy of the slot. It needs PostgreSQL 17."`
	Plugin      string `connect:"plugin.name" default:"pgoutput" oneof:"pgoutput" doc:"The slot's output plugin."`
	Publication string `connect:"publication.name" doc:"The publication. The default is the name of the slot."`
	Autocreate  string `connect:"publication.autocreate.mode" default:"filtered" oneof:"filtered,disabled" doc:"filtered keeps the publication equal to the included tables. disabled changes neither it nor any table."`
	Keyless     string `connect:"keyless.tables" default:"full" oneof:"full,skip" doc:"Whether a table without a key is given REPLICA IDENTITY FULL, or is left out."`
	Unlogged    string `connect:"unlogged.tables" default:"fail" oneof:"fail,skip" doc:"Whether an included table or partition that is unlogged stops the source, or is left out."`

	Snapshot     string        `connect:"snapshot.mode" default:"initial" oneof:"initial,when_needed,no_data,never" doc:"when_needed also starts over if the slot is lost, or after a failover that has lost changes. no_data and never send only changes."`
	SchemaChange string        `connect:"schema.change.mode" default:"snapshot" oneof:"snapshot,ignore" doc:"Whether a table is read again after its columns or partitions have changed."`
	Poll         time.Duration `connect:"schema.poll.interval.ms" default:"2s" doc:"How often to look for new and altered tables."`

	Heartbeat      time.Duration `connect:"heartbeat.interval.ms" doc:"How often to run the heartbeat query. The default is never."`
	HeartbeatQuery string        `connect:"heartbeat.action.query" default:"SELECT pg_logical_emit_message(true, 'millrace', '')" doc:"A statement that writes to the log."`
	Timeout        time.Duration `connect:"database.timeout.ms" default:"1m" doc:"How long to wait for a response from the server."`
}

var (
	validPrefix = regexp.MustCompile(`^[A-Za-z0-9._-]{1,200}$`)
	validSlot   = regexp.MustCompile(`^[a-z0-9_]{1,63}$`)
)

// Check validates the options.
func (s Source) Check() error {
	_, badConfig := s.config()
	_, badFilter := s.filter()
	errs := []error{badConfig, badFilter}
	if !validPrefix.MatchString(s.Prefix) {
		errs = append(errs, fmt.Errorf(`topic.prefix: %q must be 1 to 200 letters, digits, ".", "_" and "-"`, s.Prefix))
	}
	if s.Slot != "" && !validSlot.MatchString(s.Slot) {
		errs = append(errs, fmt.Errorf(`slot.name: %q must be 1 to 63 lower-case letters, digits and "_"`, s.Slot))
	}
	if len(s.Publication) > 63 || strings.ContainsRune(s.Publication, 0) {
		errs = append(errs, fmt.Errorf("publication.name: %q is not a name of up to 63 bytes", s.Publication))
	}
	if s.Timeout < time.Second || s.Timeout > 24*time.Hour {
		errs = append(errs, fmt.Errorf("database.timeout.ms: %v is not between 1s and 24h", s.Timeout))
	}
	return errors.Join(errs...)
}

// MaxTasks returns 1, because a replication slot can have only one reader.
func (Source) MaxTasks() int { return 1 }

// Consumes returns true, because reading changes the database: it creates a slot and a publication, and advances the
// slot. A dry run therefore calls [Source.Preview] instead of Read.
func (Source) Consumes() bool { return true }

// Follows implements [connect.Follower].
func (Source) Follows() bool { return true }

// Read sends snapshots and changes until ctx ends.
func (s Source) Read(ctx context.Context, task *connect.Task, out connect.Output) error {
	return s.with(ctx, task, out, (*capture).run)
}

// with connects to the database, and calls the function job with a new capture.
func (s Source) with(ctx context.Context, task *connect.Task, out connect.Output, job func(*capture, context.Context, connect.Output) error) error {
	s, err := connect.Complete(s)
	if err != nil {
		return err
	}
	s.Slot = cmp.Or(s.Slot, slotOf(s.Prefix))
	s.Publication = cmp.Or(s.Publication, s.Slot)
	c := &capture{Source: s, log: task.Log, events: change.NewEncoder(out), warned: map[string]bool{}, busy: map[string]retry{}}
	if c.lists, err = s.filter(); err != nil {
		return err
	}
	if c.db, err = s.dial(ctx, false); err == nil {
		defer c.db.close()
		err = job(c, ctx, out)
	}
	return cmp.Or(ctx.Err(), err)
}

// slotOf returns the default slot name for a topic prefix. Different prefixes get different names.
func slotOf(prefix string) string {
	name := "millrace_" + prefix
	if validSlot.MatchString(name) {
		return name
	}
	name = strings.NewReplacer(".", "_", "-", "_").Replace(strings.ToLower(name))
	return fmt.Sprintf("%.54s_%08x", name, crc32.ChecksumIEEE([]byte(prefix)))
}

func (s Source) snapshots() bool { return s.Snapshot != "no_data" && s.Snapshot != "never" }

// snapshotsAltered reports whether a table gets a new snapshot after it is altered.
func (s Source) snapshotsAltered() bool { return s.snapshots() && s.SchemaChange == "snapshot" }

func (s Source) config() (*pgconn.Config, error) {
	text := strings.TrimPrefix(s.URL, "jdbc:")
	switch {
	case s.URL == "" && s.Host == "":
		return nil, errors.New("url: it is required, unless database.hostname is set")
	case s.URL == "":
		escape := strings.NewReplacer(`\`, `\\`, `'`, `\'`)
		text = "port=" + strconv.Itoa(int(cmp.Or(s.Port, 5432)))
		for key, value := range map[string]string{"host": s.Host, "sslmode": s.SSLMode, "sslrootcert": s.RootCert, "sslcert": s.Cert, "sslkey": s.Key} {
			if value != "" {
				text += " " + key + "='" + escape.Replace(value) + "'"
			}
		}
	case s.Host+s.SSLMode+s.RootCert+s.Cert+s.Key != "" || s.Port != 0:
		return nil, errors.New("url: it can't be combined with database.hostname, database.port or database.ssl*")
	}
	config, err := pgconn.ParseConfig(text)
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("TLS for the database: %w", file)
	} else if err != nil && s.URL == "" {
		return nil, fmt.Errorf("database.hostname: %w", err)
	} else if err != nil { // the driver's error may show the password
		return nil, errors.New("url: it is not like postgres://user:password@host:5432/name?sslmode=require, with special characters percent-encoded")
	}
	config.Database, config.User = cmp.Or(s.Database, config.Database), cmp.Or(s.User, config.User)
	config.Password = cmp.Or(s.Password, config.Password)
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, s.Timeout)
	config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], "millrace")
	delete(config.RuntimeParams, "replication")
	return config, nil
}

// A filter selects tables and columns.
type filter struct{ schemas, tables, columns namelist.Filter }

func (s Source) filter() (filter, error) {
	schemas, badSchemas := namelist.New("schema", s.Schemas, s.ExcludeSchemas)
	tables, badTables := namelist.New("table", s.Tables, s.ExcludeTables)
	columns, badColumns := namelist.New("column", s.Columns, s.ExcludeColumns)
	return filter{schemas, tables, columns}, errors.Join(badSchemas, badTables, badColumns)
}

func (c *capture) includes(n name) bool {
	return c.lists.schemas.Has(n.Schema) && c.lists.tables.Has(n.String())
}

// Compression returns "snappy". Events compress well, because each repeats its table's columns.
func (Source) Compression() string { return "snappy" }

// KeepsHistory returns true, so that the topics are created with unlimited retention. A sink that is added later needs
// the snapshot and all changes since.
func (Source) KeepsHistory() bool { return true }
