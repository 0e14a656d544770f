// SPDX-License-Identifier: Apache-2.0

package mysql_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/testkit"
)

func TestRowsThatWereRolledBackAreNotSent(t *testing.T) {
	s := shared(t)
	if !s.MariaDB { // its GTIDs forbid these transactions
		s.set(t, "gtid_mode", "ON_PERMISSIVE")
		s.set(t, "gtid_mode", "OFF_PERMISSIVE")
		s.set(t, "enforce_gtid_consistency", "OFF")
	}
	db, r := s.database(t)
	db.exec("CREATE TABLE t (id int PRIMARY KEY)", "CREATE TABLE m (id int) ENGINE MyISAM")
	r.catchUp().story()
	// After a write that can't be undone, the server logs the rows and their rollback.
	db.exec("BEGIN", "SAVEPOINT first", "INSERT INTO t VALUES (9)", "INSERT INTO m VALUES (1)", "ROLLBACK TO first", "INSERT INTO t VALUES (1)",
		"SAVEPOINT `A b`", "INSERT INTO t VALUES (2)", "ROLLBACK TO `a B`", "INSERT INTO t VALUES (3)", "COMMIT",
		"BEGIN", "INSERT INTO t VALUES (4)", "CREATE TEMPORARY TABLE t (a int)", "DROP TEMPORARY TABLE t", "ROLLBACK")
	r.tells("c m {id:1}", "c t {id:1}", "c t {id:3}")
}

func TestXATransactionsAreSentWhenTheyCommit(t *testing.T) {
	s := shared(t)
	db, r := s.database(t)
	prepare := func(id int, end string) *session {
		x := s.session(t, db.name)
		x.exec(fmt.Sprintf("XA START 'x%d'", id), fmt.Sprintf("INSERT INTO t VALUES (%d)", id), fmt.Sprintf("XA END 'x%d'", id), fmt.Sprintf(end, id))
		return x
	}
	db.exec("CREATE TABLE t (id int PRIMARY KEY)")
	r.catchUp().story()
	one, two := prepare(1, "XA PREPARE 'x%d'"), prepare(2, "XA PREPARE 'x%d'")
	prepare(3, "XA PREPARE 'x%d'").exec("XA COMMIT 'x3'")
	prepare(4, "XA COMMIT 'x%d' ONE PHASE")
	r.tells("c t {id:3}", "c t {id:4}")

	var late *replica
	if s.MariaDB { // MySQL's snapshot waits for them
		late = s.replica(t, db.name).catchUp()
	}
	db.exec("FLUSH BINARY LOGS")
	one.exec("XA COMMIT 'x1'")
	two.exec("XA ROLLBACK 'x2'")
	r.tells("c t {id:1}")
	if late != nil {
		late.equalsSnapshot()
	}
}

func TestASnapshotOfMariaDBBesideAPreparedTransactionHoldsUpCommits(t *testing.T) {
	s := shared(t)
	if !s.MariaDB {
		t.Skip("MySQL's snapshots always take a lock")
	}
	db, r := s.database(t)
	user := db.name + "@'127.0.0.1'"
	db.exec("CREATE TABLE t SELECT 1 AS a", "CREATE USER "+user+" IDENTIFIED BY 'p'", "GRANT SELECT ON "+db.name+".* TO "+user,
		"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO "+user)
	r.source.User, r.source.Password = db.name, "p"
	x := s.session(t, db.name)
	x.exec("XA START 'x'", "INSERT INTO t VALUES (2)", "XA END 'x'", "XA PREPARE 'x'")
	defer x.exec("XA ROLLBACK 'x'") // it would wait for a lock that was not given back
	wantError(t, r.run(), "XA transactions, MariaDB needs a short lock, so the user needs the privilege RELOAD")
	db.exec("GRANT RELOAD ON *.* TO " + user)
	r.tells("t t a", "r t {a:1}")
}

func TestSnapshotsUnderWritersMeetTheirChanges(t *testing.T) {
	s := shared(t)
	db, _ := s.database(t)
	db.exec("CREATE TABLE t (id int PRIMARY KEY, n int)", "INSERT INTO t VALUES (1, 0), (2, 0)", "CREATE TABLE m (id int, n int) ENGINE MyISAM", "INSERT INTO m VALUES (1, 0)")
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	for _, statements := range [][]string{
		{"UPDATE t SET n = n + 1 WHERE id = 1", "UPDATE m SET n = n + 1"},
		{"XA START 'x'", "UPDATE t SET n = n + 1 WHERE id = 2", "XA END 'x'", "XA PREPARE 'x'", "XA COMMIT 'x'"},
	} {
		writer := s.session(t, db.name)
		wg.Go(func() {
			for pace := time.Tick(time.Millisecond); ctx.Err() == nil; <-pace {
				for _, statement := range statements {
					if _, err := writer.conn.ExecContext(t.Context(), statement); err != nil {
						t.Error(err)
						return
					}
				}
			}
		})
	}
	rounds := 3
	if testkit.Long() {
		rounds = 100
	}
	for range rounds {
		// The replica checks that the first update of each row follows from the snapshot.
		r, updated := s.replica(t, db.name), map[string]bool{}
		r.until, r.crash = logPoint{File: "never"}, func() bool {
			for _, line := range r.story() {
				if row, _, _ := strings.Cut(line, ","); line[0] == 'u' {
					updated[row] = true
				}
			}
			return len(updated) == 3
		}
		wantError(t, r.read(), "crash")
	}
}

func TestCompressedEventsAreRead(t *testing.T) {
	s := shared(t)
	db, r := s.database(t)
	r.tells()
	if s.MariaDB {
		s.set(t, "log_bin_compress", "ON")
	} else {
		db.exec("SET binlog_transaction_compression = ON")
	}
	long := strings.Repeat("x", 999)
	db.exec("CREATE TABLE t (v text) COMMENT '"+long+"'", "BEGIN", "INSERT INTO t VALUES ('"+long+"')", "UPDATE t SET v = 'y'", "COMMIT", "DELETE FROM t")
	r.tells("t t v", "c t {v:"+long+"}", "u t {v:"+long+"} {v:y}", "d t {v:y}")
}

func TestATransactionTooLargeForMemoryGoesOnAfterACrashInItsMiddle(t *testing.T) {
	db, r := shared(t).database(t)
	db.exec("CREATE TABLE t (id int PRIMARY KEY, v longtext)")
	r.catchUp().story()
	db.exec("BEGIN")
	for id := range 18 {
		db.exec(fmt.Sprintf("INSERT INTO t VALUES (%d, REPEAT('x', 1000000))", id))
	}
	db.exec("COMMIT")
	r.crash = func() bool { return len(r.events) == 7 }
	if wantError(t, r.run(), "crash"); len(r.events) != 7 {
		t.Fatalf("%d events were committed inside the transaction, want 7", len(r.events))
	}
	r.crash = func() bool { return false }
	if r.catchUp(); len(r.events) != 18 || len(r.tables["t"]) != 18 {
		t.Errorf("%d events of %d rows, want 18 of 18", len(r.events), len(r.tables["t"]))
	}
	if e := r.events[17]; e.Op != change.Create || e.Source.File == "" || e.Source.Pos == 0 || e.Source.GTID == "" || e.Source.Time == 0 {
		t.Errorf("the last event is %q from %+v, want a creation with its place in the log", e.Op, e.Source)
	}
}

func TestAnInterruptedSnapshotBeginsAgainWithItsTable(t *testing.T) {
	db, r := shared(t).database(t)
	db.exec("CREATE TABLE a SELECT 1 AS n", "CREATE TABLE b WITH RECURSIVE c (n) AS (SELECT 1 UNION SELECT n + 1 FROM c WHERE n < 200) SELECT n FROM c")
	r.crash = func() bool { return len(r.tables["b"]) > 0 }
	if wantError(t, r.run(), "crash"); len(r.tables["b"]) == 200 {
		t.Fatal("there was no mark inside the snapshot")
	}
	r.story()
	r.crash = func() bool { return false }
	db.exec("DELETE FROM b WHERE n > 1", "INSERT INTO a VALUES (2)")
	r.tells("t b n", "r b {n:1}", "c a {n:2}")
}

func TestASnapshotBeginsAgainIfItsTableIsRebuiltUnderItsView(t *testing.T) {
	s := shared(t)
	db, r := s.database(t)
	db.exec("CREATE TABLE t SELECT 1 AS n")
	var viewed atomic.Bool
	var rebuild sync.Once
	addr := relay(t.Context(), t, s.Addr, func(sent []byte) {
		if bytes.Contains(sent, []byte("CONSISTENT SNAPSHOT")) {
			viewed.Store(true)
		} else if viewed.Load() && bytes.Contains(sent, []byte("LIMIT 0")) { // it locks the table
			rebuild.Do(func() {
				for _, statement := range []string{"TRUNCATE t", "INSERT INTO t VALUES (2)"} {
					if _, err := db.conn.ExecContext(t.Context(), statement); err != nil {
						t.Errorf("%s: %v", statement, err) // not Fatal: this is the relay's goroutine
					}
				}
			})
		}
	})
	r.source.URL, r.source.SSLMode = "mysql://root@"+addr+"/"+db.name, "disabled"
	r.tells("t t n", "t t n", "r t {n:2}")
}

func TestCrashesAtAnyMarkUnderALoadLeaveAnEqualCopy(t *testing.T) {
	s := shared(t)
	db, r := s.database(t)
	random := testkit.Rand(t)
	l := newLoad(db, random)
	rounds := 3
	if testkit.Long() {
		rounds = 40
	}
	for range rounds {
		done, seed := make(chan struct{}), random.Uint64()
		go func() {
			defer close(done)
			l.steps(40)
		}()
		calls, limit := 0, 1+int(seed%40)
		r.crash = func() bool { // the limit grows, so that every snapshot ends at last
			if calls++; calls < limit {
				return false
			}
			calls, limit = 0, limit+7
			return true
		}
		r.catchUp()
		<-done
	}
	r.crash = func() bool { return false }
	r.equalsSnapshot()
}
