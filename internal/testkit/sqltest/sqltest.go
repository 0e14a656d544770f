// SPDX-License-Identifier: Apache-2.0

// Package sqltest has the tests of connect/sqldb that every database must pass. The modules that import the database
// drivers run these tests.
package sqltest

import (
	"cmp"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/sqldb"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// A Target is an empty database.
type Target struct {
	Sink sqldb.Sink // configured to connect to the database
	DB   *sql.DB    // for the test's own statements, which quote names with "

	DDLCommits bool // a table can't be altered in a transaction
}

// A Case is a test with its own topic, table and connector, all with the same name.
type Case struct {
	Name string
	Run  func(*Scene)
}

// Run runs cases one after the other.
func (target Target) Run(t *testing.T, cases ...[]Case) {
	for i, c := range slices.Concat(cases...) {
		t.Run(c.Name, func(t *testing.T) {
			s := &Scene{T: t, Target: target, Name: fmt.Sprint("t", i), Task: connecttest.NewTask(t), next: map[connect.Partition]int64{}}
			s.Task.Connector = s.Name
			c.Run(s)
			s.Rejected()
		})
	}
}

// A Scene is the fixture of a running case. In its SQL statements, @ stands for the table.
type Scene struct {
	*testing.T
	Target
	Name string
	Task *connecttest.Task

	first    *Writer
	next     map[connect.Partition]int64
	rejected int
}

// A Writer is an open task of the sink.
type Writer struct {
	connect.Writer
	connect.Resumer
	Offsets map[connect.Partition]int64 // as returned by Resume
}

func (s *Scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *Scene) partition(n int32) connect.Partition {
	return connect.Partition{Topic: s.Name, Number: n}
}

// Open starts a task and assigns it the given partitions of the topic.
func (s *Scene) Open(partitions ...int32) *Writer {
	s.Helper()
	opened, err := s.Sink.Open(s.Context(), s.Task.Task)
	s.must(err)
	s.Cleanup(func() { s.must(opened.Close()) })
	w := &Writer{Writer: opened, Resumer: opened.(connect.Resumer)}
	var gained []connect.Partition
	for _, n := range partitions {
		gained = append(gained, s.partition(n))
	}
	w.Offsets, err = w.Resume(s.Context(), gained)
	s.must(err)
	return w
}

// records builds the next records of a partition from texts: "value", "key => value", or the tombstone "key =>".
func (s *Scene) records(p connect.Partition, texts ...string) (records []connect.Record) {
	for _, text := range texts {
		r := connect.Record{Topic: p.Topic, Partition: p.Number, Offset: s.next[p], Value: []byte(text), Timestamp: 1}
		if key, value, ok := strings.Cut(text, " =>"); ok {
			if r.Key, r.Value = []byte(key), nil; value != "" {
				r.Value = []byte(value[1:])
			}
		}
		records = append(records, r)
		s.next[p]++
	}
	return records
}

func (s *Scene) try(w *Writer, records []connect.Record) error {
	if err := w.Write(s.Context(), records); err != nil {
		return err
	}
	return w.Flush(s.Context())
}

// Send writes records of a partition, and flushes.
func (s *Scene) Send(w *Writer, partition int32, texts ...string) {
	s.Helper()
	s.must(s.try(w, s.records(s.partition(partition), texts...)))
}

// Put sends records to partition 0, through a task that it opens on first use.
func (s *Scene) Put(texts ...string) {
	s.Helper()
	if s.first == nil {
		s.first = s.Open(0)
	}
	s.Send(s.first, 0, texts...)
}

// Fails sends records to partition 0, and expects the task to fail. want is a substring of the expected error.
func (s *Scene) Fails(w *Writer, want string, texts ...string) {
	s.Helper()
	s.failsAt(w, 0, want, texts...)
}

func (s *Scene) failsAt(w *Writer, partition int32, want string, texts ...string) {
	s.Helper()
	if err := s.try(w, s.records(s.partition(partition), texts...)); err == nil || !strings.Contains(err.Error(), want) {
		s.Fatalf("Write(%q) = %v, want an error with %q", texts, err, want)
	}
}

// Exec runs statements.
func (s *Scene) Exec(statements ...string) {
	s.Helper()
	for _, statement := range statements {
		_, err := s.DB.ExecContext(s.Context(), strings.ReplaceAll(statement, "@", `"`+s.Name+`"`))
		s.must(err)
	}
}

// Query returns the sorted rows of a query, each as its values joined by |, and the column names.
func (target Target) Query(query string) (rows, columns []string, err error) {
	found, err := target.DB.Query(query)
	if err != nil {
		return nil, nil, err
	}
	defer found.Close()
	if columns, err = found.Columns(); err != nil {
		return nil, nil, err
	}
	values, targets, texts := make([]sql.NullString, len(columns)), make([]any, len(columns)), make([]string, len(columns))
	for i := range values {
		targets[i] = &values[i]
	}
	for err == nil && found.Next() {
		err = found.Scan(targets...)
		for i, v := range values {
			if texts[i] = v.String; !v.Valid {
				texts[i] = "NULL"
			} else if whole, fraction, ok := strings.Cut(v.String, "."); ok && strings.Trim(whole+fraction, "-0123456789") == "" {
				texts[i] = strings.TrimSuffix(whole+"."+strings.TrimRight(fraction, "0"), ".") // some databases pad a decimal
			}
		}
		rows = append(rows, strings.Join(texts, "|"))
	}
	slices.Sort(rows)
	return rows, columns, cmp.Or(err, found.Err())
}

// Gives runs a query and expects the given rows, in any order. It returns the column names.
func (s *Scene) Gives(query string, want ...string) (columns []string) {
	s.Helper()
	got, columns, err := s.Query(strings.ReplaceAll(query, "@", `"`+s.Name+`"`))
	s.must(err)
	if diff := gocmp.Diff(slices.Sorted(slices.Values(want)), got); diff != "" {
		s.Fatalf("%s: -want +got:\n%.3000s\nrejected: %.3000v", query, diff, s.causes())
	}
	return columns
}

// Has expects the table to have the given columns and rows. In SQLite, the sink may keep a number's exact digits in an
// extra column whose name ends in __digits. Has then reads that column, as a user would.
func (s *Scene) Has(columns string, rows ...string) {
	s.Helper()
	_, names, err := s.Query(`SELECT * FROM "` + s.Name + `" WHERE 1 = 0`)
	s.must(err)
	list := "*"
	if own := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return strings.HasSuffix(name, "__digits") }); len(own) < len(names) {
		for i, name := range own {
			if own[i] = `"` + name + `"`; slices.Contains(names, name+"__digits") {
				own[i] = fmt.Sprintf(`COALESCE("%[1]s__digits", "%[1]s") AS "%[1]s"`, name)
			}
		}
		list = strings.Join(own, ", ")
	}
	if got := strings.Join(s.Gives("SELECT "+list+" FROM @", rows...), "|"); got != columns {
		s.Fatalf("columns = %s, want %s", got, columns)
	}
}

func (s *Scene) causes() (causes []string) {
	for _, r := range s.Task.Rejected()[s.rejected:] {
		causes = append(causes, fmt.Sprintf("%s => %.300s: %v", r.Record.Key, r.Record.Value, r.Cause))
	}
	return causes
}

// Rejected expects the sink to have rejected the given records, in order, since the last call of Rejected. Each element
// of want is a substring of the rejected record or of the cause.
func (s *Scene) Rejected(want ...string) {
	s.Helper()
	got := s.causes()
	if s.rejected += len(got); !slices.EqualFunc(got, want, strings.Contains) {
		s.Fatalf("rejected:\n%s\nwant %q", strings.Join(got, "\n"), want)
	}
}
