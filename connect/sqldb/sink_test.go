// SPDX-License-Identifier: Apache-2.0

package sqldb_test

// The tests that need a database are in internal/testkit/sqltest.

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/rows"
	"github.com/millrace/millrace/connect/sqldb"
)

// A tellTale is a driver whose error is its data source, spelled so that the sink does not recognise it.
type tellTale struct{ spell func(string) string }

func (d tellTale) Open(source string) (driver.Conn, error) { return nil, errors.New(d.spell(source)) }

func TestMain(m *testing.M) {
	for _, name := range []string{"pgx", "mysql", "sqlite"} {
		sql.Register(name, tellTale{strings.ToUpper})
	}
	sql.Register("postgres", tellTale{func(source string) string { return "can't parse " + source }})
	os.Exit(m.Run())
}

func TestAURLBecomesTheDriversDataSource(t *testing.T) {
	for want, s := range map[string]sqldb.Sink{
		"postgres://u@h/db?sslmode=disable":              {URL: "postgres://u@h/db?sslmode=disable"},
		"postgresql://v:p%2Fw@h/db":                      {URL: "jdbc:postgresql://u:old@h/db", User: "v", Password: "p/w"},
		"u:p@w@tcp(h:3306)/db?":                          {URL: "mysql://u:p%40w@h/db"},
		"u:@tcp([::1]:7)/db?loc=a%2Fb&tls=true":          {URL: "mariadb://u@[::1]:7/db?tls=true&loc=a/b"},
		"file:a%23.db?_pragma=busy_timeout(60000)&":      {URL: "sqlite:a#.db"},
		"file:/a.db?_pragma=busy_timeout(60000)&mode=rw": {URL: "sqlite:///a.db?mode=rw"},
		"host=h": {URL: "host=h", Driver: "pgx"},
	} {
		if _, err := s.Open(t.Context(), &connect.Task{}); err == nil || !strings.HasSuffix(err.Error(), ": "+strings.ToUpper(want)) {
			t.Errorf("Open() of %s = %v, want the data source %s", s.URL, err, want)
		}
	}
}

func TestBadOptionsAreNamedWithoutThePassword(t *testing.T) {
	const url = "postgres://u:hunter2@h/db"
	for want, s := range map[string]sqldb.Sink{
		"url: it is required":    {},
		"has a DB":               {URL: url, DB: new(sql.DB)},
		"not a URL":              {URL: "postgres://u:hunter2@h:port/db"},
		"%XX":                    {URL: "mysql://u:1/hunter2@h/db"},
		"must begin with":        {URL: "oracle://u:hunter2@h/db"},
		"names no database":      {URL: "mysql://u:hunter2@h"},
		"names no file":          {URL: "sqlite::memory:"},
		`driver "odd"`:           {URL: url, Driver: "odd"},
		"without driver":         {URL: url, Driver: "pgx", Password: "hunter2"},
		"batch.size":             {URL: url, BatchSize: -1},
		`"${tpoic}" is not`:      {URL: url, Table: "${tpoic}"},
		`"a.b.c" is not`:         {URL: url, Table: "a.b.c"},
		"offsets.table":          {URL: url, Offsets: "a."},
		"database: can't parse ": {URL: "password=hunter2", Driver: "postgres"},
	} {
		if _, err := s.Open(t.Context(), &connect.Task{}); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("Open() = %v, want an error with %q and without the password", err, want)
		}
	}
}

func FuzzRow(f *testing.F) {
	for _, seed := range []string{` { "a\n" : 1.0e3 , "b":{"c":[]}, "":"\u00e9" } `, `{"op":"u","source":{},"after":{"a":1},"before":3}`, `{"a":1}x`, `{"a"`, `{}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, src []byte) {
		var p rows.Parser
		row, err := p.Row(src)
		if err != nil {
			return
		}
		var want, got map[string]json.RawMessage
		if err := errors.Join(json.Unmarshal(src, &want), json.Unmarshal(row.Append(nil), &got)); err != nil || !reflect.DeepEqual(want, got) {
			t.Fatalf("Row(%q) = %s (%v)", src, row.Append(nil), err)
		}
		if e, ok, err := p.Event(row); ok && err == nil && e.Op == "" {
			t.Fatalf("Event(%q) has no operation", src)
		}
	})
}
