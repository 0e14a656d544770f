// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type order struct {
	ID    string    `json:"id"`
	Count int       `json:"item_count"`
	Price float64   `json:"price,omitzero"`
	Paid  bool      `json:"paid,omitzero"`
	At    time.Time `json:"at,omitzero"`
	Tags  []string  `json:"tags,omitzero"`
}

type place struct {
	Land string
	Zip  int
}

func shop() *plan.Graph {
	t := processor.NewTopology("shop")
	kstream.From(t, topic.JSON[string, order]("orders")).To(topic.JSON[string, order]("copies"))
	kstream.From(t, topic.Of[int64, order]("packed"))
	kstream.From(t, topic.JSON[place, int]("places"))
	kstream.From(t, topic.Unkeyed[string]("lines"))
	kstream.From(t, topic.JSON[string, map[string]any]("loose"))
	kstream.From(t, topic.Of[string, string]("clicks")).GroupByKey().Windowed(window.Tumbling(time.Hour)).Count("clicks")
	ktable.From(t, "timed", topic.JSON[string, order]("timed").Time(func(o order) time.Time { return o.At }))
	return plan.GraphOf(t)
}

// read returns the records of a file as "time key value". The flag has the file's name as its path.
func read(t *testing.T, flag, content string) (records []string, _ error) {
	t.Helper()
	b, err := Parse(flag)
	if err != nil {
		return nil, err
	}
	b.Path = filepath.Join(t.TempDir(), b.Path)
	if err := os.WriteFile(b.Path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	j, err := NewJob(shop(), plan.Policies{}, []Binding{b}, nil)
	if err != nil {
		return nil, err
	}
	in := j.inputs[0]
	l := j.newLoad(in, 1)
	l.nextFile()
	err = in.read(t.Context(), b.Path, slog.New(slog.DiscardHandler), func(r record) error {
		at, err := l.admit(in, &r)
		if err != nil {
			return err
		}
		r = recordOf(r.append(nil))
		key, _ := in.keys.text.ToJSON(r.key)
		value, _ := in.values.text.ToJSON(r.value)
		records = append(records, fmt.Sprint(at, " ", string(key), " ", string(value)))
		return nil
	})
	return records, err
}

func TestCellsTakeTheTypesOfTheTopic(t *testing.T) {
	for _, c := range []struct{ name, flag, content, want string }{
		{
			"a code stays text, and a number loses its padding", "orders=a.csv,key=id", "id,item_count\n007,007\n12,5.0\n",
			`-1 "007" {"id":"007","item_count":7}|-1 "12" {"id":"12","item_count":5}`,
		},
		{
			"a spreadsheet's export", "orders=a.csv,key=shop", "\ufeffOrders of June\r\n\r\nShop;ID;Item Count;PRICE;Paid;note\r\nx;a;1;2,50;YES;n\r\n;;;;;\r\n",
			`-1 "x" {"id":"a","item_count":1,"price":2.5,"paid":true}`,
		},
		{
			"nested JSON and an escaped formula", "orders=a.csv", "__key,id,item_count,tags\nk,'=1,1,\"[\"\"a\"\"]\"\n",
			`-1 "k" {"id":"=1","item_count":1,"tags":["a"]}`,
		},
		{"JSON with other types", "orders=a.jsonl,key=id", `{"id":7,"item_count":"3","other":1}`, `-1 "7" {"id":"7","item_count":3}`},
		{"MessagePack with a number as its key", "packed=a.csv,key=n", "n,id,item_count\n42,007,1\n", `-1 42 {"id":"007","item_count":1}`},
		{"a key of two columns, and the remaining one as the value", "places=a.csv,key=land,zip", "zip,land,people\n01067,DE,5\n", `-1 {"Land":"DE","Zip":1067} 5`},
		{"lines", "lines=a.txt", "a \"b\"\n\n{}\n", `-1 null "a \"b\""|-1 null "{}"`},
		{"a chosen column", "lines=a.csv,value=text", "n,text\n1,hi\n2,\n", `-1 null "hi"|-1 null ""`},
		{"a map takes the types of its cells", "loose=a.csv,key=id", "id,n\n1,2\n", `-1 "1" {"id":"1","n":2}`},
		{
			"spellings of times", "clicks=a.csv,key=k,time=at", "k,at,v\na,1970-01-01 00:00:01.5,x\na,1970-01-01T01:00:02+01:00,x\na,02.01.1970,x\na,1970-01-01 00:01 UTC,x\n",
			`1500 "a" "x"|2000 "a" "x"|86400000 "a" "x"|60000 "a" "x"`,
		},
		{"a layout and a zone", "clicks=a.csv,key=k,time=at,time.format=01/02/2006 15h,time.zone=Etc/GMT-1", "k,at,v\na,01/02/1970 01h,x\n", `86400000 "a" "x"`},
		{"seconds", "clicks=a.jsonl,key=k,time=at,time.format=unix", `{"k":"a","at":1.001,"value":"x"}`, `1001 "a" "x"`},
		{
			"a tombstone follows the rows above it, unless it has a time", "timed=a.jsonl",
			`{"__key":"a","id":"a","item_count":1,"at":"1970-01-01T00:00:09Z"}` + "\n" + `{"__key":"a","__tombstone":true}` + "\n" + `{"__key":"b","__tombstone":true,"__timestamp":5}`,
			`9000 "a" {"id":"a","item_count":1,"at":"1970-01-01T00:00:09Z"}|9000 "a" null|5 "b" null`,
		},
		{
			"a tombstone among the timestamps of a backfill", "timed=a.jsonl",
			`{"__key":"a","id":"a","item_count":1,"at":"1970-01-01T00:00:09Z","__timestamp":500000}` + "\n" + `{"__key":"a","__tombstone":true,"__timestamp":500002}`,
			`9000 "a" {"id":"a","item_count":1,"at":"1970-01-01T00:00:09Z"}|9002 "a" null`,
		},
		{"fields that may be zero", "orders=a.csv,key=id,missing=zero", "id,n\na,1\n", `-1 "a" {"id":"a","item_count":0}`},
	} {
		got, err := read(t, c.flag, c.content)
		if diff := cmp.Diff(strings.Split(c.want, "|"), got); err != nil || diff != "" {
			t.Errorf("%s: error %v, records (-want +got):\n%s", c.name, err, diff)
		}
	}
}

func TestBadInputIsAnErrorThatNamesItsCause(t *testing.T) {
	for _, c := range []struct{ flag, content, want string }{
		{"order=a.csv", "", `no input topic "order" (did you mean orders?): the program reads clicks, lines, loose, orders,`},
		{"orders=a.csv,kye=id", "", `no option "kye"`},
		{"orders", "", "want TOPIC=PATH"},
		{"orders=a.parquet", "", `import _ "github.com/millrace/millrace/connect/s3/parquet"`},
		{"orders=a.csv", "id,item_count\na,1\n", "a.csv, line 2: topic orders has keys: name their column with key=COLUMN"},
		{"orders=a.csv,key=di", "id,item_count\na,1\n", `no column "di"`},
		{"orders=a.csv,key=id", "id,item_count\na,1\n,2\n", `a.csv, line 3: its column "id" is empty`},
		{"orders=a.csv,key=id", "id,item_count\na,1\n\nb,many\n", `a.csv, line 4: column "item_count" has "many": it is not a number`},
		{"orders=a.csv,key=id", "id,item_count\na,1.5\n", `line 2: decode the value: json(filetopic.order): field "item_count"`},
		{"orders=a.csv,key=id", "id,item_count\na,\n", `line 2: its column "item_count" is empty: fill it, or set missing=zero`},
		{"orders=a.csv,key=id", "id;item_count\na;1.234\n", "set csv.decimal"},
		{"orders=a.csv,key=id", "id,amount\na,1\n", "fields without a column (item_count), and the columns are id, amount"},
		{"orders=a.jsonl,key=id", `{"id":"a","amount":1}`, "a.jsonl: filetopic.order has fields without a column (item_count)"},
		{"orders=a.jsonl,key=id", "{\"id\":\"a\"}\n{\"id\":\n", "a.jsonl, line 2: it is not JSON"},
		{"timed=a.csv,key=id", "id,item_count,at\na,1,01/02/2026\n", "the day or the month may come first"},
		{"timed=a.csv,key=id", "id,item_count,at\na,1,1780000000\n", "its unit is unknown"},
		{"timed=a.csv,key=id", "id,item_count,at\na,1,\n", "line 2: the event time in the value is 0001"},
		{"clicks=a.jsonl,key=k", `{"k":"a"}`, "line 1: it has no time, which count at"},
		{"lines=a.jsonl", `{"value":"a","__timestamp":1}` + "\n" + `{"value":"b"}`, "line 2: some rows of the topic have a time"},
		{"lines=a.txt", strings.Repeat("a", 1<<20), "line 1: its record has 1048576 bytes"},
	} {
		if _, err := read(t, c.flag, c.content); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %.60q: error = %v, want %q", c.flag, c.content, err, c.want)
		}
	}
}

func TestAnOutputThatWouldSpoilAnotherFileIsRejected(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Mkdir("in", 0o700), os.WriteFile("in/a.csv", nil, 0o600), os.Link("in/a.csv", "hard.csv"), os.Symlink("in", "soft")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ in, out, want string }{
		{"in/a.csv", "./in/../in/a.csv", "also an input"},
		{"in/a.csv", "hard.csv", "also an input"},
		{"in", "soft/new/b.csv", "also an input"},
		{"in/*.csv", "in/b.csv", "also an input"},
		{"in", "out.csv", "another output has the same path"},
		{"in", "out.txt", "its format is unknown"},
	} {
		_, err := NewJob(shop(), plan.Policies{}, []Binding{{Topic: "orders", Path: c.in}}, []Binding{{Topic: "copies", Path: "out.csv"}, {Topic: "copies", Path: c.out}})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s to %s: error = %v, want %q", c.in, c.out, err, c.want)
		}
	}
	if left, _ := filepath.Glob("*out*"); len(left) > 0 {
		t.Errorf("the rejected jobs have left %v", left)
	}
}

func FuzzAFileGivesRecordsOrAnError(f *testing.F) {
	f.Add("orders=a.csv,key=id", "id;item_count;price;at;tags\n007;+1;,5;2026-06-01;[]\n")
	f.Add("timed=a.jsonl,time=at,time.format=unix", `{"__key":1,"at":1e3,"$bytes":"AA=="}`+"\n[1]\nnull")
	f.Add("places=a.csv,key=land,zip", "zip,land,people\n.,,-\n")
	f.Fuzz(func(t *testing.T, flag, content string) {
		if b, err := Parse(flag); err == nil && !slices.Contains([]string{"a.csv", "a.jsonl", "a.txt"}, b.Path) {
			return
		}
		records, _ := read(t, flag, content)
		if len(records) > len(content) {
			t.Errorf("%d bytes gave %d records", len(content), len(records))
		}
	})
}
