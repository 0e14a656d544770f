// SPDX-License-Identifier: Apache-2.0

package sqltest

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/millrace/millrace/connect"
)

const (
	create = "CREATE TABLE @ (n INTEGER CHECK (n >= 0))"
	good   = `{"n":1}`
	bad    = `{"n":-1}`
)

// partitionRow returns a query that selects an SQL expression from partition 0's row in the sink's offsets table.
func partitionRow(s *Scene, expression string) string {
	return "SELECT " + expression + " FROM millrace_offsets WHERE part = 0 AND connector = '" + s.Name + "'"
}

// OneTransaction sends 100 records, and expects the sink to reject 10 of them and commit the other 90 in one
// transaction. refused holds the records to reject. The table must be new and accept {"n":1}.
func OneTransaction(s *Scene, refused ...string) {
	s.Helper()
	s.Put(good)
	before, _, err := s.Query(partitionRow(s, "version"))
	if err != nil {
		s.Fatal(err)
	}
	var texts, want []string
	for i := range 100 {
		if texts = append(texts, good); i%10 == 3 {
			texts[i] = refused[i/10%len(refused)]
			want = append(want, texts[i])
		}
	}
	s.Put(texts...)
	s.Gives("SELECT COUNT(*) FROM @", "91")
	s.Rejected(want...)
	// One transaction raises the version of the offsets row by 2: it writes the row once to lock it, and once to store
	// the offset.
	s.Gives(partitionRow(s, "next_offset, version - "+before[0]), "101|2")
}

// Savepoints returns the cases for dialects that have savepoints.
func Savepoints() []Case {
	return []Case{
		{Name: "bad records of all kinds cost no transactions of their own", Run: func(s *Scene) {
			s.Exec(create)
			OneTransaction(s, bad, `{"n":`, `{"":1}`, "stray")
		}},
		{Name: "a table grows among bad records", Run: func(s *Scene) {
			s.Exec(create)
			s.Put(`{"":1}`, good, bad, `{"n":2,"m":2}`, `{`, bad, `{"n":3,"k":3}`)
			s.Has("n|m|k", "1|NULL|NULL", "2|2|NULL", "3|NULL|3")
			s.Rejected(`{"":1}`, bad, "not valid JSON", bad)
		}},
		{Name: "dead letters are awaited once for a batch", Run: func(s *Scene) {
			sent, awaited := 0, ""
			s.Task.RejectAsync = func(connect.Record, error) (func() error, error) {
				sent++
				return func() error { awaited += strconv.Itoa(sent); return nil }, nil
			}
			s.Exec(create)
			s.Put(good) // the first row of a topic has a transaction of its own
			s.Put(bad, good, bad, `{`, good)
			if awaited != "3" {
				s.Errorf("the sink has waited after %q dead letters, want once after 3", awaited)
			}
		}},
	}
}

// Refusals returns the cases for rejected records that every dialect must pass.
func Refusals() []Case {
	return []Case{
		{Name: "no offset passes a record whose dead letter fails", Run: func(s *Scene) {
			s.Task.RejectAsync = func(connect.Record, error) (func() error, error) {
				return func() error { return errors.New("the broker is away") }, nil
			}
			s.Exec(create)
			for _, first := range []string{bad, `{`} {
				s.Fails(s.Open(0), "the broker is away", first, good, good)
				s.Gives("SELECT * FROM @")
				s.Gives(partitionRow(s, "next_offset"), "-1")
			}
		}},
		{Name: "a stop commits up to the next bad record", Run: func(s *Scene) {
			s.Task.RejectAsync = func(r connect.Record, cause error) (func() error, error) {
				if r.Offset > 1 {
					return nil, context.Canceled
				}
				return func() error { return s.Task.Reject(r, cause) }, nil
			}
			s.Exec(create)
			s.Fails(s.Open(0), context.Canceled.Error(), good, bad, `{"n":2}`, bad, `{"n":4}`, bad)
			s.Gives("SELECT n FROM @", "1", "2")
			s.Gives(partitionRow(s, "next_offset"), "3")
			s.Rejected(bad)
		}},
		{Name: "a batch of bad records only moves the offset", Run: func(s *Scene) {
			s.Exec(create)
			var texts []string
			for i := range 7 {
				texts = append(texts, fmt.Sprintf(`{"n":%d}`, -1-i))
			}
			s.Put(texts...)
			s.Gives("SELECT * FROM @")
			s.Gives(partitionRow(s, "next_offset"), "7")
			s.Rejected(texts...)
		}},
	}
}
