// SPDX-License-Identifier: Apache-2.0

package sqltest

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
)

// Snapshots returns the test cases in which the sink receives a snapshot of a source table, and the target table
// already has rows.
func Snapshots() []Case { return slices.Concat(sameShape(), newShape(), usersTable()) }

// sameShape returns the cases for snapshots whose rows fit the table.
func sameShape() []Case {
	return []Case{
		{"rows stay until the end of a snapshot, through restarts", func(s *Scene) {
			src := new(Source).Columns("*id int", "*b bytes", "v text")
			s.restart(src.Begin(), src.Read(`{"id":1,"b":"YQ==","v":"a"}`), src.Read(`{"id":2,"b":"YQ==","v":"b"}`), src.End())
			s.restart(src.Columns("*id int", "*b bytes", "v text", "added int").Begin())
			s.restart(src.Read(`{"id":1,"b":"YQ==","v":"A","added":1}`))
			s.Gives(`SELECT "id", "v", "added" FROM @`, "1|A|1", "2|b|NULL")
			s.restart(src.Read(`{"id":2,"b":"Yg==","v":"c","added":3}`))
			s.restart(src.End())
			s.Gives(`SELECT "id", "v", "added" FROM @`, "1|A|1", "2|c|3")
			s.hasNoStagingTable()
		}},
		{"changes go on after an interrupted snapshot, and the next one begins anew", func(s *Scene) {
			src := new(Source).Columns("*id int")
			s.Put(src.Create(`{"id":1}`), src.Create(`{"id":2}`), src.Begin(), src.Read(`{"id":3}`), src.Delete(`{"id":1}`), src.Create(`{"id":4}`))
			s.Has("id", "2", "3", "4")
			s.Put(src.Begin(), src.Read(`{"id":4}`), src.End())
			s.Has("id", "4")
			s.Put(src.Begin(), src.Read(`{"id":5}`), src.Truncate())
			s.Has("id")
			s.hasNoStagingTable()
		}},
		{"a table without a key changes at the end of its snapshot", func(s *Scene) {
			src := new(Source).Columns("v int")
			s.restart(src.Create(`{"v":1}`), src.Create(`{"v":2}`), src.Begin(), src.Read(`{"v":1}`), src.Create(`{"v":3}`))
			s.Has("v", "1", "2", "3")
			s.restart(src.Begin(), src.Read(`{"v":1}`), src.Read(`{"v":1}`))
			s.restart(src.Columns("v int", "mapped text").Read(`{"v":3,"mapped":"m"}`))
			s.Has("v|mapped", "1|NULL", "2|NULL", "3|NULL")
			s.restart(src.Columns("v int").End())
			s.Has("v|mapped", "1|NULL", "1|NULL", "3|m")
			s.hasNoStagingTable()
		}},
		{"a snapshot with rejected rows removes none", rejectedRows},
		{"old rows are removed when the last partition ends", func(s *Scene) {
			src, even, odd := new(Source).Columns("*id int"), s.Open(0), s.Open(1)
			s.Open(2) // a partition that was added later and has no records
			s.Send(even, 0, src.Create(`{"id":0}`))
			s.Send(odd, 1, src.Create(`{"id":1}`), src.Create(`{"id":3}`))
			begin, two, one, end := src.Begin(), src.Read(`{"id":2}`), src.Read(`{"id":1}`), src.End()
			s.Send(even, 0, begin, two, end, src.Create(`{"id":4}`))
			s.Has("id", "0", "1", "2", "3", "4")
			s.Send(odd, 1, begin, one, end)
			s.Has("id", "1", "2", "4")
		}},
	}
}

// newShape returns the cases for snapshots with different types, keys or columns.
func newShape() []Case {
	return []Case{
		{"a table gets other types, keys and columns at the end of its snapshot", otherShapes},
		{"a snapshot with another type is abandoned for the next truncation", func(s *Scene) {
			src := new(Source).Columns("*id int", "v int")
			s.restart(src.Create(`{"id":1,"v":1}`), src.Columns("*id int", "v text").Begin(), src.Read(`{"id":2,"v":"a"}`))
			s.restart(src.Begin(), src.Read(`{"id":3,"v":"b"}`))
			s.Has("id|v", "1|1")
			s.restart(src.Truncate(), src.Create(`{"id":4,"v":"c"}`))
			s.Has("id|v", "4|c")
			s.hasNoStagingTable()
		}},
		{"an incomplete snapshot with another type stops the task", func(s *Scene) {
			src := new(Source).Columns("*id int", "v int")
			s.restart(src.Create(`{"id":1,"v":1}`), src.Columns("*id int", "v text").Begin(), src.Read(`{"id":2,"v":"a"}`))
			end := src.marked(change.SnapshotEnd, change.SnapshotIncomplete, "", "")
			s.Fails(s.Open(0), "snapshots=truncate", end)
			s.Has("id|v", "1|1")
			s.Sink.Snapshots = "truncate"
			s.restart(end)
			s.Has("id|v", "2|a")
		}},
	}
}

// usersTable returns the cases for snapshots into a table that the sink must not alter.
func usersTable() []Case {
	return []Case{
		{"a table that can't be staged stops the task", func(s *Scene) {
			s.Sink.Evolution = "none"
			s.Exec(`CREATE TABLE @ ("v" int)`, `INSERT INTO @ VALUES (1)`)
			src := new(Source).Columns("*id int", "v int")
			s.Fails(s.Open(0), "snapshots=truncate", src.Begin(), src.Read(`{"id":1,"v":2}`))
			s.Has("v", "1")
			s.Sink.Snapshots = "truncate"
			s.restart(src.Columns("v int").Read(`{"v":2}`))
			s.Has("v", "2")
		}},
		{"a snapshot keeps the columns of the user's table, and truncations=ignore its rows", func(s *Scene) {
			s.Sink.Evolution = "none"
			s.Exec(`CREATE TABLE @ ("id" int PRIMARY KEY, "own" int)`, `INSERT INTO @ VALUES (1, 7), (2, 8)`)
			src := new(Source).Columns("*id int")
			s.restart(src.Begin(), src.Read(`{"id":1}`), src.End())
			s.Sink.Truncations = "ignore"
			s.restart(src.Begin(), src.End())
			s.Has("id|own", "1|7")
		}},
	}
}

// restart opens a new sink task, and sends records to partition 0 through it.
func (s *Scene) restart(texts ...string) {
	s.Helper()
	s.Send(s.Open(0), 0, texts...)
}

func (s *Scene) hasNoStagingTable() {
	s.Helper()
	if _, _, err := s.Query(fmt.Sprintf("SELECT 1 FROM millrace_snapshot_%016x", xxhash.Sum64String(s.Name+"\x00"+s.Name))); err == nil {
		s.Error("the staging table is left behind")
	}
}

func rejectedRows(s *Scene) {
	src := new(Source).Columns("*id int")
	s.restart(src.Create(`{"id":1}`), src.Create(`{"id":2}`))

	// The source has rejected a row.
	s.restart(src.Begin(), src.marked(change.SnapshotEnd, change.SnapshotIncomplete, "", ""))
	s.Has("id", "1", "2")

	s.restart(src.Begin(), src.Read(`{"id":3}`), src.Read(`{"id":null}`)) // the sink rejects a row
	s.restart(src.End())
	s.Rejected(`{"id":null}`)
	s.Has("id", "1", "2", "3")

	s.restart(src.Begin()) // a transform rejects a row
	s.must(s.try(s.Open(0), []connect.Record{{Topic: s.Name, Offset: s.next[s.partition(0)], Rejected: true}}))
	s.restart(src.End())
	s.Has("id", "1", "2", "3")

	s.restart(src.Begin(), src.End())
	s.Has("id")
}

func otherShapes(s *Scene) {
	const third = "0.333333333333333333" // SQLite needs an extra __digits column to keep this number exact
	src, even, odd := new(Source).Columns("*id int", "v int"), s.Open(0), s.Open(1)
	s.Send(even, 0, src.Create(`{"id":0,"v":0}`))
	s.Send(odd, 1, src.Create(`{"id":1,"v":1}`))
	begin, two, one, end := src.Columns("*id int", "v text").Begin(), src.Read(`{"id":2,"v":"a"}`), src.Read(`{"id":1,"v":"b"}`), src.End()
	s.Send(even, 0, begin, two, end, src.Columns("*id int", "v text", "d decimal").Update("", `{"id":2,"d":`+third+`}`))
	s.Send(odd, 1, begin, one)
	s.Has("id|v", "0|0", "1|1")
	s.Send(s.Open(1), 1, end)
	s.Has("id|v|d", "1|b|NULL", "2|a|"+third)

	for _, next := range []struct {
		columns    []string
		row        string
		names, has string
		unfit      bool // the old row can't be converted
	}{
		{[]string{"id int", "*v text", "d decimal"}, `{"id":2,"v":"c"}`, "id|v|d", "2|c|NULL", false},
		{[]string{"id int", "v int"}, `{"id":3,"v":4}`, "id|v", "3|4", true},
		{[]string{"v int"}, `{"v":5}`, "v", "5", false},
	} {
		before, _, err := s.Query(`SELECT "v" FROM "` + s.Name + `"`)
		s.must(err)
		begin, row, end := src.Columns(next.columns...).Begin(), src.Read(next.row), src.End()
		s.restart(begin, row)
		s.Gives(`SELECT "v" FROM @`, before...)
		s.restart(end)
		s.Send(s.Open(1), 1, begin)
		if next.unfit && s.DDLCommits {
			s.failsAt(s.Open(1), 1, "snapshots=truncate", end)
			s.Gives(`SELECT "v" FROM @`, before...)
			s.Sink.Snapshots = "truncate"
		}
		s.Send(s.Open(1), 1, end)
		s.Sink.Snapshots = "stage"
		s.Has(next.names, next.has)
	}
	s.hasNoStagingTable()
}

// Alterations returns the cases for dialects that change a table's types in place.
func Alterations() []Case {
	return []Case{{"a snapshot with another type keeps what the user has added, and waits while that refuses its rows", func(s *Scene) {
		s.Exec(`CREATE TABLE @ ("id" int PRIMARY KEY, "v" int, "day" date, "own" int DEFAULT 7, CONSTRAINT small CHECK ("id" < 2))`,
			`CREATE VIEW days AS SELECT "id", "own" FROM @ WHERE "day" = '2024-03-04'`)
		src := new(Source).Columns("*id int", "v int", "day text")
		s.restart(src.Create(`{"id":1,"v":1,"day":"2024-03-04"}`))
		s.restart(src.Columns("*id int", "v text", "day text").Begin(), src.Read(`{"id":2,"v":"a","day":"2024-03-04"}`))
		end := src.End()
		s.Fails(s.Open(0), "small", end)
		s.Gives("SELECT * FROM days", "1|7")
		s.Exec("ALTER TABLE @ DROP CONSTRAINT small")
		s.restart(end)
		s.Gives("SELECT * FROM days", "2|7")
		s.Gives(`SELECT "v" FROM @`, "a")
	}}}
}
