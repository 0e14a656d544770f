// SPDX-License-Identifier: Apache-2.0

package sqltest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/change"
	"github.com/millrace/millrace/internal/testkit"
)

// A Source builds the change events of a table, with timestamps one millisecond apart.
type Source struct {
	Connector, Table string
	columns          []change.Column
	now              int64
}

// Columns declares the columns of the following events. Each argument has a name, a type, and optionally the source
// database's own name for that type, separated by spaces. A leading * marks a key column.
func (s *Source) Columns(columns ...string) *Source {
	s.columns = nil
	for _, text := range columns {
		text, key := strings.CutPrefix(text, "*")
		words := append(strings.SplitN(text, " ", 3), "")
		s.columns = append(s.columns, change.Column{Name: words[0], Type: change.Type(words[1]), Native: words[2], Key: key})
	}
	return s
}

func (s *Source) event(op change.Op, before, after string) string {
	return s.marked(op, "", before, after)
}

func (s *Source) marked(op change.Op, snapshot, before, after string) string {
	s.now++
	text, err := json.Marshal(change.Event{
		Op: op, Before: []byte(cmp.Or(before, "null")), After: []byte(cmp.Or(after, "null")),
		Source: change.Origin{Connector: s.Connector, Table: s.Table, Snapshot: snapshot}, Time: s.now, Columns: s.columns,
	})
	if err != nil {
		return err.Error() // the sink rejects it, which fails the test
	}
	return string(text)
}

// Create returns the event of a new row.
func (s *Source) Create(row string) string { return s.event(change.Create, "", row) }

// Update returns the event of a changed row.
func (s *Source) Update(before, after string) string { return s.event(change.Update, before, after) }

// Delete returns the event of a deleted row.
func (s *Source) Delete(row string) string { return s.event(change.Delete, row, "") }

// Truncate returns a truncation.
func (s *Source) Truncate() string { return s.event(change.Truncate, "", "") }

// Begin returns the truncation that begins a snapshot.
func (s *Source) Begin() string { return s.marked(change.Truncate, change.SnapshotFirst, "", "") }

// Read returns a row of a snapshot.
func (s *Source) Read(row string) string { return s.marked(change.Read, "true", "", row) }

// End returns the event that ends a complete snapshot.
func (s *Source) End() string { return s.marked(change.SnapshotEnd, change.SnapshotLast, "", "") }

func debezium(op, before, after string) string {
	return fmt.Sprintf(`{"before":%s,"after":%s,"source":{"version":"3.7.1.Final","table":"t"},"op":%q,"ts_ms":5}`, before, after, op)
}

// Changes returns the cases for change events.
func Changes() []Case {
	return []Case{
		{"a copy that was dropped has no offsets", func(s *Scene) {
			s.Put(new(Source).Columns("*id int").Create(`{"id":1}`))
			before := s.Open(0).Offsets
			s.Exec("DROP TABLE @")
			if after := s.Open(0).Offsets; len(before) != 1 || len(after) != 0 {
				s.Errorf("the offsets are %v before and %v after, want one and none", before, after)
			}
		}},
		{"events keep a table with a key equal", func(s *Scene) {
			s.Sink.Table = "${table}"
			src := (&Source{Table: s.Name}).Columns("*id int", "big text", "b bytes")
			s.Name += ".topic-1a2b"
			s.Put(src.Truncate(), src.Create(`{"id":1,"big":"B","b":""}`), src.Create(`{"id":2,"big":"C"}`), src.Create(`{"id":3}`))
			s.Put(src.Update("", `{"id":1,"b":"AP8="}`), src.Delete(`{"id":2}`), `{"id":2} =>`, src.Create(`{"id":2,"b":""}`))
			s.Send(s.Open(0), 0, `{"id":3} =>`) // a tombstone whose delete event was compacted away
			s.Name = src.Table
			s.Has("id|big|b", "1|B|\x00\xff", "2|NULL|")
		}},
		{"a change without a key meets exactly one row", func(s *Scene) {
			src := new(Source).Columns("s text", "f float", "d decimal", "j json")
			a, upper, null := `{"s":"a","f":0.1,"d":1.000000000000000000001,"j":"[1]"}`, `{"s":"A","f":0.1,"d":1,"j":"[1]"}`, `{"s":null,"f":null,"d":null,"j":null}`
			near := `{"s":"a","f":0.1,"d":1,"j":"[1]"}`
			s.Put(src.Create(near), src.Create(upper), src.Create(a), src.Create(a), src.Create(a), src.Create(null), src.Create(null),
				src.Delete(a), src.Update(a, `{"s":"b"}`), src.Delete(null), src.Delete(upper), src.Update("", a), src.Delete(""))
			s.Has("s|f|d|j", "a|0.1|1|[1]", "a|0.1|1.000000000000000000001|[1]", "b|0.1|1.000000000000000000001|[1]", "NULL|NULL|NULL|NULL")
			s.Rejected("neither a key nor", "neither a key nor")
		}},
		{"Debezium's events need no columns", func(s *Scene) {
			s.Put(`{"id":9} => `+debezium("r", "null", `{"id":9,"v":"z","n":0}`), debezium("t", "null", "null"),
				`{"id":1} => `+debezium("c", "null", `{"id":1,"v":"a","n":1}`), `{"id":2} => `+debezium("c", "null", `{"id":2,"v":"b","n":1}`))
			s.Put(`{"id":1} => `+debezium("u", "null", `{"id":1,"v":"__debezium_unavailable_value","n":2}`),
				`{"id":2} => `+debezium("d", `{"id":2,"v":"","n":0}`, "null"), `{"id":2} =>`)
			s.Send(s.Open(1), 1, strings.Replace(debezium("t", "null", "null"), ":5", ":6", 1))
			s.Rejected("the topic has several")
			s.Has("id|v|n", "1|a|2")
		}},
		{"a field of key.fields may change", func(s *Scene) {
			s.Sink.KeyFields = []string{"code"}
			src := new(Source).Columns("*id int", "code text")
			s.Put(src.Create(`{"id":1,"code":"a"}`))
			s.Put(src.Update(`{"id":1,"code":"a"}`, `{"id":1,"code":"b"}`))
			s.Has("id|code", "1|b")
		}},
		{"a truncation brings the new columns and key", reshaped},
		{"a type from a topic is never run", func(s *Scene) {
			for i, connector := range []string{"postgresql", "mysql"} {
				src := (&Source{Connector: connector, now: int64(10 * i)}).Columns(
					"a text text, smuggled int", "b text text default 'x'", "c text text not null", `d text enum('\'), smuggled int -- ')`, "e odd nosuchtype")
				s.Put(src.Truncate(), src.Create(`{"a":"1","d":"2","e":"3"}`))
				s.Has("a|b|c|d|e", "1|NULL|NULL|2|3")
			}
		}},
		{"a truncation that would lose rows is refused", refusedTruncations},
		{"a topic that is read again is truncated again", func(s *Scene) {
			src := new(Source).Columns("v int")
			events := []string{src.Truncate(), src.Create(`{"v":1}`), src.Truncate(), src.Create(`{"v":2}`)}
			s.Put(events...)
			s.must(s.Open().Move(s.Context(), map[connect.Partition]int64{s.partition(0): -1}))
			s.Send(s.Open(0), 0, events...)
			s.Has("v", "2")
		}},
		{"partitions and tasks at any speeds agree on truncations and snapshots", racing},
	}
}

func reshaped(s *Scene) {
	src := new(Source).Columns("*id int", "gone text", "retyped text")
	s.Put(src.Truncate())
	s.Has("id|gone|retyped")
	s.Put(src.Create(`{"id":1,"gone":"g","retyped":"r"}`))
	s.Put(src.Columns("*id int", "gone text", "retyped text", "added int").Create(`{"id":2,"added":2}`))
	s.Has("id|gone|retyped|added", "1|g|r|NULL", "2|NULL|NULL|2")
	s.Put(src.Columns("id int", "retyped bytes", "*Gone text").Truncate(),
		src.Create(`{"id":null,"retyped":"AAE=","Gone":"a"}`), src.Create(`{"id":1,"Gone":"b"}`), src.Create(`{"id":1,"Gone":"c"}`), src.Update("", `{"id":3,"Gone":"c"}`))
	s.Has("id|retyped|Gone", "NULL|\x00\x01|a", "1|NULL|b", "3|NULL|c")
	s.Put(src.Columns("other int").Truncate(), src.Create(`{"other":1}`), src.Create(`{"other":1}`))
	s.Has("other", "1", "1")
	s.Put(src.Columns("other int", "*id int").Create(`{"other":1,"id":1}`), src.Truncate())
	if _, err := s.DB.Exec("INSERT INTO " + s.Name + " VALUES (1, 1), (2, 1)"); err == nil {
		s.Error("a column that came before its truncation has not become the key")
	}
	s.Put(src.Create(`{"id":1}`), src.Columns().Truncate())
	s.Has("other|id")
}

func refusedTruncations(s *Scene) {
	s.Sink.Table = s.Name
	src, w := new(Source).Columns("*id int"), s.Open(0, 1)
	truncation := src.Truncate()
	s.Send(w, 1, src.Create(`{"id":1}`))
	s.Send(w, 0, truncation)
	s.Rejected("partition 1 lacks")

	other := connect.Partition{Topic: s.Name + "other"}
	_, err := w.Resume(s.Context(), []connect.Partition{other})
	s.must(err)
	s.must(s.try(w, s.records(other, src.Create(`{"id":2}`))))
	s.Send(w, 0, src.Truncate())
	s.Rejected("rows of other topics")

	s.Sink.Truncations = "ignore"
	s.Send(s.Open(0), 0, src.Truncate())
	s.Has("id", "1", "2")
}

// history returns random events for each partition of a table's topic, and the table's final columns and rows. At each
// truncation, the column v gets a new name and type.
func (s *Scene) history(partitions, events int) (logs [][]string, columns string, rows []string) {
	random, src, model := testkit.Rand(s.T), new(Source), map[int]string{}
	logs, v, quote := make([][]string, partitions), "", ""
	for i := range events {
		id := random.IntN(40)
		log := &logs[id%partitions]
		switch {
		case i == 0 || i < events-30 && random.IntN(60) == 0 || i == events-30:
			v, quote = fmt.Sprint("v", random.IntN(2)), []string{"", `"`}[random.IntN(2)]
			truncation := src.Columns("*id int", v+map[string]string{"": " int", `"`: " text"}[quote]).Truncate()
			for p := range logs {
				logs[p] = append(logs[p], truncation)
			}
			clear(model)
		case random.IntN(25) == 0:
			addSnapshot(random, src, logs, model, func(id int) (event, row string) {
				value := fmt.Sprint(strings.Repeat("x", len(quote)), i)
				return src.Read(fmt.Sprintf(`{"id":%d,%q:%s}`, id, v, quote+value+quote)), fmt.Sprint(id, "|", value)
			})
		case random.IntN(4) == 0:
			*log = append(*log, src.Delete(fmt.Sprintf(`{"id":%d}`, id)), fmt.Sprintf(`{"id":%d} =>`, id))
			delete(model, id)
		default:
			value := fmt.Sprint(strings.Repeat("x", len(quote)), i)
			*log = append(*log, src.Create(fmt.Sprintf(`{"id":%d,%q:%s}`, id, v, quote+value+quote)))
			model[id] = fmt.Sprint(id, "|", value)
		}
	}
	return logs, "id|" + v, slices.Collect(maps.Values(model))
}

// addSnapshot appends the events of a table snapshot to logs, with rows that differ from the rows in model. Sometimes
// an interrupted snapshot comes first.
func addSnapshot(random *rand.Rand, src *Source, logs [][]string, model map[int]string, read func(id int) (event, row string)) {
	everywhere := func(event string) {
		for p := range logs {
			logs[p] = append(logs[p], event)
		}
	}
	for range 1 + random.IntN(2) {
		clear(model)
		everywhere(src.Begin())
		for _, id := range random.Perm(40)[:random.IntN(20)] {
			var event string
			event, model[id] = read(id)
			logs[id%len(logs)] = append(logs[id%len(logs)], event)
		}
	}
	everywhere(src.End())
}

func racing(s *Scene) {
	events := 300
	if testkit.Long() {
		events = 10000
	}
	logs, columns, rows := s.history(3, events)
	failures := make(chan error, len(logs)) // one for each task
	for p, log := range logs {
		w, records := s.Open(int32(p)), s.records(s.partition(int32(p)), log...)
		go func() {
			var err error
			for some := range slices.Chunk(records, 2+15*p) {
				if err = s.try(w, some); err != nil {
					break
				}
			}
			failures <- err
		}()
	}
	for range logs {
		if err := <-failures; err != nil {
			s.Error(err)
		}
	}
	s.Has(columns, rows...)
}
