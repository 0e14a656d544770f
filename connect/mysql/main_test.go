// SPDX-License-Identifier: Apache-2.0

package mysql_test

import (
	"database/sql"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/millrace/millrace/connect/mysql"
	"github.com/millrace/millrace/connect/sqldb"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

var (
	sharedServer *server
	afterAll     []func()
)

func TestMain(m *testing.M) {
	if os.Getenv("CONNECTTEST_WORKER") != "" {
		connecttest.Main(m, append(mysql.Plugins(), sqldb.Plugins()...))
	}
	m.Run()
	for _, f := range slices.Backward(afterAll) {
		f()
	}
}

// lasting is a test whose servers and folders last until all tests have run.
type lasting struct{ testing.TB }

func (lasting) Cleanup(f func()) { afterAll = append(afterAll, f) }

func (lasting) Failed() bool { return false }

func (l lasting) TempDir() string {
	dir, err := os.MkdirTemp("", "mysql")
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// shared returns the server of the tests that don't kill it. They don't run in parallel.
func shared(t *testing.T) *server {
	if sharedServer == nil {
		sharedServer = start(lasting{t})
	}
	return sharedServer
}

type server struct {
	*connecttest.MySQLServer
	db        *sql.DB
	databases int
}

func start(t testing.TB, flags ...string) *server {
	s := &server{MySQLServer: connecttest.MariaDB(t, append(flags, "--sql-mode=", "--secure-file-priv=", "--default-time-zone=-05:00")...)}
	var err error
	if s.db, err = sql.Open("mysql", "root@tcp("+s.Addr+")/"); err != nil {
		t.Fatal(err)
	}
	s.db.SetMaxIdleConns(0) // a session's settings end with it
	t.Cleanup(func() { s.db.Close() })
	return s
}

func (s *server) exec(t *testing.T, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if _, err := s.db.Exec(statement); err != nil {
			t.Fatalf("%.200s: %v", statement, err)
		}
	}
}

// set changes a global variable until the test ends.
func (s *server) set(t *testing.T, variable, value string) {
	t.Helper()
	var name, was string
	if err := s.db.QueryRow("SHOW GLOBAL VARIABLES LIKE '"+variable+"'").Scan(&name, &was); err != nil {
		t.Fatal(err)
	}
	s.exec(t, "SET GLOBAL "+variable+" = "+value)
	t.Cleanup(func() { s.exec(t, "SET GLOBAL "+variable+" = "+was) })
}

func (s *server) logEnd(t *testing.T) (end logPoint) {
	t.Helper()
	statement, into := "SHOW MASTER STATUS", []any{&end.File, &end.Pos, new(any), new(any)}
	if !s.MariaDB {
		statement, into = "SHOW BINARY LOG STATUS", append(into, new(any))
	}
	if err := s.db.QueryRow(statement).Scan(into...); err != nil {
		t.Fatal(err)
	}
	return end
}

// A session is one connection.
type session struct {
	t      *testing.T
	server *server
	conn   *sql.Conn
	name   string // of its database
}

// database makes a database, and a replica of it.
func (s *server) database(t *testing.T) (*session, *replica) {
	t.Helper()
	s.databases++
	name := fmt.Sprint("db", s.databases)
	s.exec(t, "CREATE DATABASE "+name)
	return s.session(t, name), s.replica(t, name)
}

func (s *server) session(t *testing.T, database string) *session {
	t.Helper()
	conn, err := s.db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	db := &session{t, s, conn, database}
	db.exec("USE " + database)
	return db
}

func (db *session) exec(statements ...string) {
	db.t.Helper()
	for _, statement := range statements {
		if _, err := db.conn.ExecContext(db.t.Context(), statement); err != nil {
			db.t.Fatalf("%.200s: %v", statement, err)
		}
	}
}
