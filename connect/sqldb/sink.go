// SPDX-License-Identifier: Apache-2.0

// Package sqldb writes topics to the tables of any database that has a database/sql driver. It imports no driver.
//
// Flat JSON rows are inserted, or upserted by key. Change events (of package connect/change, or Debezium's) keep a
// table in sync with its original. Offsets are stored in the database, in the transaction that writes the rows, so each
// record takes effect exactly once.
//
// docs/guide/connectors/sql.md is the manual.
package sqldb

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/millrace/millrace/connect"
)

// Plugins returns the sink "sql".
func Plugins() connect.Plugins {
	return connect.Plugins{{Name: "sql", Doc: "Writes rows and change events to the tables of a SQL database, exactly once.", Value: Sink{}}}
}

// Sink writes each topic to a table. It needs URL or DB.
type Sink struct {
	// DB is the program's own connection pool, used instead of URL. The sink does not close it. With MySQL, each task
	// holds one of its connections.
	DB *sql.DB

	URL         string   `connect:"url,secret" alias:"connection.url" doc:"postgres://user@host/db, mysql://user@host/db or sqlite:path. With driver, that driver's data source name."`
	User        string   `connect:"user" alias:"connection.user,connection.username" doc:"Replaces the user of a postgres:// or mysql:// URL."`
	Password    string   `connect:"password,secret" alias:"connection.password" doc:"Replaces the password of a postgres:// or mysql:// URL."`
	Driver      string   `connect:"driver" doc:"The name of a database/sql driver that the program links."`
	Dialect     string   `connect:"dialect" oneof:"postgres,mysql,sqlite,plain" doc:"The SQL dialect. By default it follows from the driver."`
	Placeholder string   `connect:"placeholder" default:"?" oneof:"?,$1,:1,@p1" doc:"How the plain dialect writes a parameter."`
	Table       string   `connect:"table.name.format" alias:"table" default:"${topic}" doc:"The table, or schema.table. ${topic} is the topic with _ for dots, ${table} the table of a change event."`
	Mode        string   `connect:"insert.mode" default:"upsert" oneof:"upsert,insert" doc:"With insert, every record is a new row: keys and tombstones are ignored, and change events are stored as they are."`
	KeyFields   []string `connect:"key.fields" alias:"pk.fields,primary.key.fields" doc:"The fields that identify a row, in place of the record's key."`
	ValueColumn string   `connect:"value.column" default:"value" doc:"The column of a value that is not a JSON object."`
	Evolution   string   `connect:"schema.evolution" default:"basic" oneof:"basic,none" doc:"With none, the sink neither creates nor alters the tables of topics."`
	Tombstones  string   `connect:"tombstones" default:"delete" oneof:"delete,ignore" doc:"What a record without a value does."`
	Truncations string   `connect:"truncations" default:"apply" oneof:"apply,ignore" doc:"Whether a truncation empties the table, and the end of a snapshot deletes the rows that it did not have."`
	Snapshots   string   `connect:"snapshots" default:"stage" oneof:"stage,truncate" doc:"Whether a table keeps its rows until a snapshot is complete, or is emptied before the snapshot's first row."`
	BatchSize   int      `connect:"batch.size" default:"5000" doc:"The maximum number of records in a transaction."`
	Offsets     string   `connect:"offsets.table" default:"millrace_offsets" doc:"The table, or schema.table, in which the sink keeps its offsets."`
}

// Check validates the options.
func (s Sink) Check() error {
	switch {
	case s.DB == nil && s.URL == "":
		return errors.New("url: it is required")
	case s.DB != nil && s.URL != "":
		return errors.New("url: the sink has a DB already")
	case s.BatchSize < 1:
		return fmt.Errorf("batch.size: %d is less than 1", s.BatchSize)
	case (s.User != "" || s.Password != "") && (s.DB != nil || s.Driver != ""):
		return errors.New("user, password: they only apply to a url without driver")
	}
	if name := s.tableName("t", "t"); strings.Contains(name.String(), "${") || !name.wellFormed() {
		return fmt.Errorf("table.name.format: %q is not table or schema.table, with no variables but ${topic} and ${table}", s.Table)
	}
	if !parseName(s.Offsets).wellFormed() {
		return fmt.Errorf("offsets.table: %q is not table or schema.table", s.Offsets)
	}
	if s.DB != nil {
		return nil
	}
	_, _, err := s.dataSource()
	return err
}

// MaxTasks returns 1 for SQLite, which allows only one writer at a time. Other databases have no limit.
func (s Sink) MaxTasks() int {
	if s.dialectName() == "sqlite" {
		return 1
	}
	return math.MaxInt32
}

const openTimeout = time.Minute

// Open connects, and creates the offsets table if it is missing. The writer is a [connect.Resumer].
func (s Sink) Open(ctx context.Context, task *connect.Task) (connect.Writer, error) {
	s, err := connect.Complete(s)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	db, err := s.connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to the database: %w", s.withoutSecrets(err))
	}
	w := newWriter(s, task, db)
	if err := w.offsets.create(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("create table %s: %w", s.Offsets, err), w.Close())
	}
	return w, nil
}

// A name is a table name. An empty schema means the connection's default schema.
type name struct{ schema, table string }

func parseName(text string) name {
	if schema, table, ok := strings.Cut(text, "."); ok {
		return name{schema, table}
	}
	return name{table: text}
}

func (n name) wellFormed() bool { return n.table != "" && !strings.Contains(n.table, ".") }

func (n name) String() string {
	if n.schema == "" {
		return n.table
	}
	return n.schema + "." + n.table
}

// tableName expands the option "table.name.format". A dot that comes from the topic or source table name is never taken
// as the separator between schema and table.
func (s Sink) tableName(topic, sourceTable string) name {
	if sourceTable == "" {
		sourceTable = topic[strings.LastIndexByte(topic, '.')+1:]
	}
	fill := strings.NewReplacer("${topic}", strings.ReplaceAll(topic, ".", "_"), "${table}", sourceTable)
	n := parseName(s.Table)
	return name{fill.Replace(n.schema), fill.Replace(n.table)}
}
