// SPDX-License-Identifier: Apache-2.0

package postgres_test

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/connect/postgres"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

var errCrash = errors.New("crash")

const ownSlot = " FROM pg_replication_slots WHERE database = current_database() AND NOT temporary"

// afterSnapshot stops the source once it has the rows of items, and waits until its slot is free.
func (s *scene) afterSnapshot() {
	s.start()
	s.ops("items", "trr")
	_ = s.stop()
	s.awaitFreeSlot()
}

func (s *scene) awaitFreeSlot() {
	connecttest.Await(s.T, "a free slot", func() error {
		if s.sql("SELECT active" + ownSlot)[0] == "t" {
			return errors.New("it is active")
		}
		return nil
	})
}

func TestPositionsAndTheSlot(t *testing.T) {
	refuses := func(name, want string, sql ...string) act {
		return act{"a slot that " + name + " is refused, unless when_needed begins anew", items, func(s *scene) {
			s.afterSnapshot()
			s.sql("DELETE FROM items WHERE id = 1")
			for _, one := range sql {
				s.sql(strings.ReplaceAll(one, "NAME", "millrace_"+s.source.Prefix))
			}
			s.start()
			s.fails(want)
			s.source.Snapshot = "when_needed"
			s.start()
			s.ops("items", "trrtr")
		}}
	}
	play(t,
		refuses("is gone", "is gone, so changes may be missing", "SELECT pg_drop_replication_slot('NAME')"),
		refuses("was made anew", "past the position", "SELECT pg_drop_replication_slot('NAME')", "SELECT pg_create_logical_replication_slot('NAME', 'pgoutput')"),
		refuses("has moved on", "past the position", "SELECT pg_replication_slot_advance('NAME', pg_current_wal_flush_lsn())"),
		refuses("has no publication", `" is gone`, "DROP PUBLICATION NAME"),
		act{"it advances while the included tables are quiet", items + "CREATE TABLE busy (n int)", func(s *scene) {
			s.source.Tables = []string{"public.items"}
			s.start()
			s.ops("items", "trr")
			s.awaitTrue("confirmed_flush_lsn >= '" + s.sql("INSERT INTO busy VALUES (1)", "SELECT pg_current_wal_flush_lsn()")[0] + "'" + ownSlot)
			_ = s.stop()
			s.sql("DELETE FROM items")
			s.start()
			s.ops("items", "trrdd")
		}},
		act{"it does not advance past what the output has committed", items, func(s *scene) {
			s.afterSnapshot()
			s.sql("DELETE FROM items WHERE id = 1", "DELETE FROM items")
			s.source.Poll = time.Hour
			var sent atomic.Bool
			s.onSend = func(change.Event) error {
				if sent.Swap(true) {
					<-time.After(1100 * time.Millisecond) // the next step is a confirmation
				}
				return nil
			}
			s.onCommit = func() error { return map[bool]error{true: errCrash}[sent.Load()] }
			s.start()
			s.fails("crash")
			s.onSend, s.onCommit = nil, nil
			s.start()
			s.ops("items", "trrdd")
		}},
		act{"a snapshot begins again with a truncation, for the unfinished table only", items + "CREATE TABLE many AS SELECT generate_series(1, 100) AS n", func(s *scene) {
			s.onSend = func(e change.Event) error {
				if string(e.After) == `{"n":70}` {
					return errCrash
				}
				return nil
			}
			s.start()
			s.fails("crash")
			if n := len(s.replay("many")); n == 0 || n == 100 {
				s.Fatalf("%d rows were committed, want a part", n)
			}
			s.sql("DELETE FROM many WHERE n < 10; DELETE FROM items WHERE id = 1")
			s.onSend = nil
			s.start()
			s.equal("many")
			s.ops("items", "trrd")
		}}, act{"a transaction goes on in its middle", "CREATE TABLE many (n int)", func(s *scene) {
			s.onSend = func(e change.Event) error {
				if string(e.After) == `{"n":100}` || len(s.replay("many")) > 0 {
					return errCrash
				}
				if e.Op == change.Create {
					<-time.After(100 * time.Millisecond) // a slow output
				}
				return nil
			}
			s.start()
			s.ops("many", "t")
			s.sql("INSERT INTO many SELECT generate_series(1, 100)")
			s.fails("crash")
			if len(s.replay("many")) == 0 {
				s.Fatal("nothing was committed inside the transaction")
			}
			s.onSend = nil
			s.start()
			s.ops("many", "t"+strings.Repeat("c", 100))
			s.equal("many")
		}},
		act{"the heartbeat query runs again and again", "CREATE TABLE beats (n int)", func(s *scene) {
			s.source.Heartbeat, s.source.HeartbeatQuery = 10*time.Millisecond, "INSERT INTO beats VALUES (1)"
			s.start()
			s.awaitTrue("count(*) > 2 FROM beats")
		}},
		act{"a server that falls silent fails the task", items, func(s *scene) {
			addr, mute := relay(s.T, s.server.Addr)
			s.afterSnapshot()
			s.source.URL, s.source.Timeout, s.source.Poll = strings.Replace(s.url, s.server.Addr, addr, 1), 3*time.Second, time.Hour
			s.sql("DELETE FROM items")
			s.onSend = func(change.Event) error { mute(); return nil }
			s.start()
			s.fails("has not responded for 3s")
		}},
		act{"each missing right is named", items + "CREATE ROLE reader LOGIN", func(s *scene) {
			s.source.User = "reader"
			for _, step := range [][2]string{
				{`ALTER ROLE "reader" REPLICATION`, "ALTER ROLE reader REPLICATION"},
				{"CREATE privilege on the database", "GRANT CREATE ON DATABASE " + s.source.Prefix + " TO reader"},
				{"must own the table", "ALTER PUBLICATION millrace_" + s.source.Prefix + " ADD TABLE items"},
				{"SELECT on the table", "GRANT SELECT ON items TO reader; ALTER TABLE items ENABLE ROW LEVEL SECURITY"},
				{"row-level security", "ALTER ROLE reader BYPASSRLS"},
			} {
				s.start()
				s.fails(step[0])
				s.sql(step[1])
			}
			s.start()
			s.ops("items", "trr")
		}},
		act{"a first start that fails names the slot that it leaves", items, func(s *scene) {
			s.onSend = func(change.Event) error { return errCrash }
			for range 2 {
				s.start()
				s.fails("SELECT pg_drop_replication_slot('millrace_" + s.source.Prefix + "')")
			}
		}},
		act{"a preview has the rows, and changes nothing", items + "CREATE TABLE bag AS TABLE items", func(s *scene) {
			s.source.ExcludeColumns = []string{"public.bag.name"}
			if err := s.source.Preview(s.Context(), connecttest.NewTask(s.T).Task, s.out); err != nil {
				s.Fatal(err)
			}
			s.equal("items")
			s.equalTo("bag", "SELECT id FROM bag")
			s.awaitTrue("NOT EXISTS (SELECT" + ownSlot + ") AND NOT EXISTS (TABLE pg_publication) AND relreplident = 'd' FROM pg_class WHERE relname = 'bag'")
		}},
		act{"a list that matches nothing makes no slot", items, func(s *scene) {
			s.source.Tables = []string{"items"}
			s.start()
			s.fails("tables are written schema.table")
			if slots := s.sql("SELECT slot_name" + ownSlot); len(slots) > 0 {
				s.Errorf("slots = %q, want none", slots)
			}
		}})
}

// relay passes connections on to a server. After mute, it drops all that the server sends.
func relay(t *testing.T, to string) (addr string, mute func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	var muted atomic.Bool
	t.Cleanup(func() { listener.Close(); wg.Wait() })
	wg.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", to)
			if err != nil {
				client.Close()
				continue
			}
			wg.Go(func() { _, _ = io.Copy(server, client); server.Close(); client.Close() })
			wg.Go(func() { _, _ = io.Copy(mutable{client, &muted}, server) })
		}
	})
	return listener.Addr().String(), func() { muted.Store(true) }
}

type mutable struct {
	to    io.Writer
	muted *atomic.Bool
}

func (m mutable) Write(p []byte) (int, error) {
	if m.muted.Load() {
		return len(p), nil
	}
	return m.to.Write(p)
}

func TestAServerWithoutLogicalDecodingIsToldWhatToSet(t *testing.T) {
	t.Parallel()
	s := newScene(t, connecttest.Postgres(t, "wal_level=replica"), items)
	s.start()
	s.fails("ALTER SYSTEM SET wal_level = logical")
}

func TestBadOptionsAreNamedAndPasswordsAreNot(t *testing.T) {
	const url = "postgres://u:hunter2@127.0.0.1/db"
	for want, source := range map[string]postgres.Source{
		"url: it is required":  {Prefix: "p"},
		"url: it is not like":  {Prefix: "p", URL: "postgres://u:hunter2/%@127.0.0.1:x/db"},
		"can't be combined":    {Prefix: "p", URL: url, SSLMode: "require"},
		"no such file":         {Prefix: "p", Host: "127.0.0.1", Password: "hunter2", SSLMode: "verify-ca", RootCert: t.TempDir() + "/it's none"},
		"topic.prefix":         {Prefix: "a b", URL: url},
		"slot.name":            {Prefix: "p", URL: url, Slot: "a; b"},
		"publication.name":     {Prefix: "p", URL: url, Publication: strings.Repeat("p", 64)},
		"table.exclude.list: ": {Prefix: "p", URL: url, ExcludeTables: []string{"a)|(b"}},
		"database.timeout.ms":  {Prefix: "p", URL: url, Timeout: time.Millisecond},
	} {
		if _, err := connect.Complete(source); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("Complete() = %v, want an error with %q and no password", err, want)
		}
	}
}
