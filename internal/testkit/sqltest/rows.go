// SPDX-License-Identifier: Apache-2.0

package sqltest

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connect"
)

// Rows returns the test cases for stored offsets and for records that are plain rows, not change events. Every SQL
// dialect of the sink must pass them.
func Rows() []Case {
	return []Case{
		{"a table is created and grows columns", func(s *Scene) {
			s.Put(`{"id":"1","Full Name":"Åsa 😀","later":null}`, `{"id":"1","Full Name":""}`)
			s.Has("id|Full Name", "1|Åsa 😀", "1|")
			s.Put(`{"id":"2","later":7}`)
			s.Has("id|Full Name|later", "1|Åsa 😀|NULL", "1||NULL", "2|NULL|7")
		}},
		{"a word and its count are upserted, and a tombstone deletes", func(s *Scene) {
			s.Put("12 => 1", "the => 1", "The => 1", "thé => 1", "the  => 1", "the => 2", "null => 1")
			s.Put(`"the" => 3`, "12 =>", "never =>")
			s.Has("key|value", "the|3", "The|1", "thé|1", "the |1", "null|1")
		}},
		{"a key of several fields, and absent fields stay", func(s *Scene) {
			s.Put(`{"a":1,"b":"x"} => {"v":1,"w":1}`, `{"a":1,"b":"y"} => {"v":2,"w":2}`, `{"a":1,"b":"y"} => {"v":3}`, `{"a":2,"b":"x"} => {"v":4}`)
			s.Put(`{"b":"x","a":1} => {"w":null}`, `{"a":1,"b":"y"} =>`, `{"a":1,"b":"y"} => {"v":5}`, `{"a":2,"b":"x"} => {}`)
			s.Has("a|b|v|w", "1|x|1|NULL", "1|y|5|NULL", "2|x|4|NULL")
		}},
		{"key.fields name the key", func(s *Scene) {
			s.Sink.KeyFields = []string{"id"}
			s.Put(`{"id":1,"v":"a"}`, `other => {"id":1,"v":"b"}`, `{"id":2,"v":"c"}`, `2 =>`, `3 => {"v":"d"}`, `{"v":"e"}`, `{"id":null}`)
			s.Has("id|v", "1|b", "3|d")
			s.Rejected(`has the field "id"`, "key is null")
		}},
		{"insert.mode=insert keeps every record", func(s *Scene) {
			s.Sink.Mode = "insert"
			s.Put(`a => {"v":1}`, `a => {"v":1}`, `a =>`)
			s.Has("v", "1", "1")
		}},
		{"numbers keep their digits, and a column of whole ones widens", func(s *Scene) {
			s.Put(`{"n":9223372036854775807,"d":12345678901234567890.123456789}`)
			s.Put(`{"n":1.5,"d":18446744073709551615}`)
			s.Has("n|d", "9223372036854775807|12345678901234567890.123456789", "1.5|18446744073709551615")
		}},
		{"names and values stay text", func(s *Scene) {
			s.Put(`{"a\"); DROP TABLE x; --":"'); --","b` + "`" + `%s ? $1 @":"\\"}`)
			s.Has("a\"); DROP TABLE x; --|b`%s ? $1 @", `'); --|\`)
		}},
		{"records that are no rows are rejected, and change no table", func(s *Scene) {
			s.Put(`{"v":"a"}`, `stray`, `{"v":"b"}`)
			s.Put(`{"v":`, "\xff", `{"v":"1","v":"2"}`, `{"":1}`, `{"a\u0000":1}`, `{}`, `{"v":"c"}`)
			s.Has("v", "a", "b", "c")
			s.Rejected("not a JSON object", "not valid JSON", "set a converter", "duplicate", "can't be a name", "can't be a name", "no field")
		}},
		{"schema.evolution=none waits for the table, and rejects unknown fields", func(s *Scene) {
			s.Sink.Evolution = "none"
			s.Fails(s.Open(0), "there is no table", `{"v":1}`)
			s.Exec("CREATE TABLE @ (v INTEGER)")
			s.Put(`{"V":"2"}`, `{"v":3,"w":1}`, `{"v":""}`)
			s.Exec("ALTER TABLE @ ADD w INTEGER")
			s.Put(`{"v":4,"w":1}`)
			s.Has("v|w", "2|NULL", "NULL|NULL", "4|1")
			s.Rejected(`no column "w"`)
		}},
		{"many rows and large ones", func(s *Scene) {
			var texts []string
			for i := range 1500 {
				texts = append(texts, fmt.Sprintf(`{"n":%d,"s":"%s"}`, i, strings.Repeat("x", 1000)))
			}
			s.Sink.BatchSize = 1400
			s.Put(texts...)
			s.Gives("SELECT COUNT(*), COUNT(DISTINCT n), MIN(LENGTH(s)) FROM @", "1500|1500|1000")
		}},
		{"a former owner of a partition is fenced", fenced},
		{"offsets are moved, forgotten, and void for a new topic", moved},
		{"a task that stops at a record has written those before it", func(s *Scene) {
			s.Task.Reject = func(connect.Record, error) error { return errors.New("not tolerated") }
			s.Fails(s.Open(0), "not tolerated", `{"v":1}`, `{"v":2}`, `{"":3}`, `{"v":4}`)
			s.Has("v", "1", "2")
			s.resumesAt(2)
		}},
		{"a routed topic names the table, and the original has the offsets", func(s *Scene) {
			records := s.records(s.partition(0), `{"v":1}`, `{"v":2}`)
			records[0].Topic, records[0].OriginalTopic = s.Name+".routed", s.Name
			records[1].Topic, records[1].OriginalTopic = "millrace.offsets", s.Name
			s.must(s.try(s.Open(0), records))
			s.Gives(`SELECT * FROM "`+s.Name+`_routed"`, "1")
			s.Rejected("table of offsets")
			s.resumesAt(2)
		}},
	}
}

// resumesAt expects a new task to resume partition 0 at the given offset. -1 means that no offset is stored.
func (s *Scene) resumesAt(want int64) {
	s.Helper()
	got, ok := s.Open(0).Offsets[s.partition(0)]
	if ok && got != want || !ok && want != -1 {
		s.Fatalf("Resume() = %d, %v, want %d", got, ok, want)
	}
}

func fenced(s *Scene) {
	zombie := s.Open(0)
	s.Send(zombie, 0, `{"v":1}`)
	second := s.records(s.partition(0), `{"v":2}`)
	s.must(zombie.Write(s.Context(), second))
	owner := s.Open(0)
	if got := owner.Offsets[s.partition(0)]; got != 1 {
		s.Fatalf("Resume() = %d, want 1", got)
	}
	if err := zombie.Flush(s.Context()); err == nil || !strings.Contains(err.Error(), "another task") {
		s.Fatalf("the zombie's Flush() = %v, want it fenced", err)
	}
	s.must(s.try(owner, second))
	s.Has("v", "1", "2")
}

func moved(s *Scene) {
	id := "first"
	s.Task.TopicID = func(context.Context, string) (string, error) { return id, nil }
	s.resumesAt(-1)
	s.Put(`{"v":1}`, `{"v":2}`)
	s.resumesAt(2)
	for _, offset := range []int64{1, -1, 7} {
		s.must(s.Open().Move(s.Context(), map[connect.Partition]int64{s.partition(0): offset}))
		s.resumesAt(offset)
	}
	id = "second"
	s.resumesAt(-1)
}

// Constraints returns the cases for tables that users have created themselves.
func Constraints() []Case {
	return []Case{
		{"rows that the database refuses are found", func(s *Scene) {
			s.Exec("CREATE TABLE @ (id INTEGER PRIMARY KEY, n INTEGER NOT NULL CHECK (n > 0), mail VARCHAR(9) UNIQUE, note VARCHAR(9) DEFAULT 'own')")
			s.Put(`1 => {"n":1,"mail":"a"}`, `2 => {"n":-1}`, `3 => {"n":3}`, `4 => {"n":null}`, `5 => {"n":5,"mail":"a"}`,
				`x => {"n":6}`, `7 => {"mail":"b"}`, `8 => {"id":9,"n":8}`, `10 => {"id":10,"n":10}`)
			s.Has("id|n|mail|note", "1|1|a|own", "3|3|NULL|own", "10|10|NULL|own")
			s.Rejected("2 =>", "4 =>", "5 =>", "x =>", "7 =>", "key.fields")
			s.resumesAt(9)
		}},
		{"a unique value passes from row to row in one batch", func(s *Scene) {
			s.Exec("CREATE TABLE @ (id INTEGER PRIMARY KEY, mail VARCHAR(9) UNIQUE)")
			s.Put(`1 => {"mail":"a"}`, `2 => {"mail":"b"}`)
			s.Put(`1 => {"mail":"c"}`, `2 => {"mail":"a"}`, `1 => {"mail":"b"}`)
			s.Has("id|mail", "1|b", "2|a")
		}},
		{"an update may lack a column that is NOT NULL, and has none that is generated", func(s *Scene) {
			s.Exec("CREATE TABLE @ (id INTEGER PRIMARY KEY, big VARCHAR(9) NOT NULL, n INTEGER, twice INTEGER GENERATED ALWAYS AS (2*n) STORED)")
			s.Put(`1 => {"big":"b","n":1,"twice":0}`)
			s.Put(`1 => {"n":2}`)
			s.Put(`1 => {"n":2}`)
			s.Has("id|big|n|twice", "1|b|2|4")
		}},
		{"a table without an index is upserted too", func(s *Scene) {
			s.Exec(`CREATE TABLE @ ("key" VARCHAR(9), "value" INTEGER)`)
			s.Put("a => 1", "b => 1")
			s.Put("a => 2", "b => 1")
			s.Has("key|value", "a|2", "b|1")
		}},
		{"an error that is not the record's fault rejects nothing", func(s *Scene) {
			w := s.Open(0)
			s.Send(w, 0, `{"v":1}`)
			s.Exec("DROP TABLE @")
			s.Fails(w, "write table", `{"v":2}`)
			s.resumesAt(1)
		}},
		{"nested values are documents", func(s *Scene) {
			s.Put(`{"doc":[1],"mixed":1}`, `{"doc":[],"mixed":"a"}`)
			s.Put(`{"doc":["x"],"mixed":true}`)
			s.Has("doc|mixed", "[1]|1", "[]|a", `["x"]|true`)
		}},
	}
}
