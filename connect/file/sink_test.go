// SPDX-License-Identifier: Apache-2.0

package file_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/file"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

var orders = connect.Partition{Topic: "orders"}

type resumer interface {
	connect.Writer
	connect.Resumer
}

// open returns a writer that has gained the partition, and the offset where it goes on.
func open(task *connect.Task, sink file.Sink) (resumer, int64) {
	w := must(must(connect.Complete(sink)).Open(background, task)).(resumer)
	return w, must(w.Resume(background, []connect.Partition{orders}))[orders]
}

// flush writes values from an offset on. "∅" is a null.
func flush(w connect.Writer, offset int64, values ...string) error {
	records := make([]connect.Record, len(values))
	for i, v := range values {
		if records[i] = (connect.Record{Topic: orders.Topic, Offset: offset + int64(i)}); v != "∅" {
			records[i].Value = []byte(v)
		}
	}
	check(w.Write(background, records))
	return w.Flush(background)
}

func TestTheSinkWritesItsFormats(t *testing.T) {
	for _, tt := range []struct {
		sink   file.Sink
		before string
		values []string
		want   string // the file, or an error
	}{
		{sink: file.Sink{Path: "new/a.txt"}, values: []string{"one", "", "∅"}, want: "one\n\nnull\n"},
		{sink: file.Sink{Path: "a.txt"}, before: "mine", values: []string{"one"}, want: "mine\none\n"},
		{sink: file.Sink{Path: "a.jsonl"}, values: []string{"{\n\"a\": 1.50}", "two\nlines", "∅"}, want: "{\"a\":1.50}\n\"two\\nlines\"\nnull\n"},
		{sink: file.Sink{Path: "a.jsonl"}, values: []string{"\xff"}, want: "neither JSON nor text"},
		{
			sink:   file.Sink{Path: "a.csv"},
			values: []string{`{"a":9007199254740993,"b":"x,\"y\"\n"}`, "∅", `{"c":{"d":[1]},"a":null,"b":""}`},
			want:   "a,b,c\n9007199254740993,\"x,\"\"y\"\"\n\",\n,\"\",\"{\"\"d\"\":[1]}\"\n",
		},
		{
			sink: file.Sink{Path: "a.csv"}, values: []string{`{"=a":"=1+1","b":"@x","c":"-2+3","d":"-2.5","e":-1}`},
			want: "\"'=a\",b,c,d,e\n\"'=1+1\",\"'@x\",\"'-2+3\",-2.5,-1\n",
		},
		{sink: file.Sink{Path: "a.csv", Formulas: true}, values: []string{`{"a":"=1+1"}`, `{"a":null}`}, want: "a\n=1+1\n\"\"\n"},
		{sink: file.Sink{Path: "a.tsv", Columns: []string{"c", "a"}}, values: []string{`{"a":1,"b":2,"c":3}`}, want: "c\ta\n3\t1\n"},
		{sink: file.Sink{Path: "a.csv"}, before: "\ufeffb;'=a\n", values: []string{`{"=a":1,"b":2}`}, want: "\ufeffb;'=a\n2;1\n"},
		{sink: file.Sink{Path: "a.csv"}, before: "a\n", values: []string{`{"b":1}`}, want: `no column for its field "b"`},
		{sink: file.Sink{Path: "a.csv", Columns: []string{"b"}}, before: "a\n", values: []string{`{"b":1}`}, want: "differs from csv.columns"},
		{sink: file.Sink{Path: "a.csv"}, values: []string{"text"}, want: "not a JSON object"},
	} {
		s := newScene(t, file.Source{})
		name := tt.sink.Path
		if tt.sink.Path = s.path(name); tt.before != "" {
			s.write(name, tt.before)
		}
		w, _ := open(s.task.Task, tt.sink)
		if err := flush(w, 0, tt.values...); err != nil && !strings.Contains(err.Error(), tt.want) || err == nil && s.read(name) != tt.want {
			t.Errorf("%q in %s = %q, %v, want %q", tt.values, name, s.read(name), err, tt.want)
		}
	}
}

func TestTheSinkWritesEachRecordOnce(t *testing.T) {
	s := newScene(t, file.Source{})
	sink, topicID := file.Sink{Path: s.path("a.txt")}, "first"
	s.task.TopicID = func(context.Context, string) (string, error) { return topicID, nil }
	expect := func(when, text string, offset int64) {
		t.Helper()
		if _, got := open(s.task.Task, sink); got != offset || s.read("a.txt") != text {
			t.Fatalf("%s: %q up to offset %d, want %q and %d", when, s.read("a.txt"), got, text, offset)
		}
	}
	zombie, _ := open(s.task.Task, sink)
	w, _ := open(s.task.Task, sink)
	check(flush(w, 0, "0", "1"))
	check(flush(zombie, 0, "0", "1", "2"))
	check(flush(w, 2, "2", "3"))
	check(flush(zombie, 3, "3"))
	expect("with two tasks on one partition", "0\n1\n2\n3\n", 4)

	s.append("a.txt", "a note\n")
	check(flush(w, 4, "4"))
	expect("after a person has added a line", "0\n1\n2\n3\na note\n4\n", 5)

	s.rename("a.txt", "old.txt")
	check(flush(w, 5, "5"))
	expect("after a rotation", "5\n", 6)

	check(w.Move(background, map[connect.Partition]int64{orders: 2}))
	expect("after a move", "5\n", 2)

	topicID = "second"
	w, offset := open(s.task.Task, sink)
	check(flush(w, offset, "again"))
	expect("after the topic was made anew", "5\nagain\n", 1)
}

func TestTheSinkSurvivesALossOfPowerAtEachStep(t *testing.T) {
	const records, batch = 9, 3
	task, rng := connecttest.NewTask(t).Task, testkit.Rand(t)
	finish := func(disk vfs.FS, flushed func(next int64)) (began int64) {
		w, began := open(task, file.Sink{Path: "/a.csv"}.On(disk))
		for offset := began; offset < records; offset += batch {
			check(flush(w, offset, fmt.Sprintf(`{"n":%d}`, offset), fmt.Sprintf(`{"n":%d}`, offset+1), fmt.Sprintf(`{"n":%d}`, offset+2)))
			flushed(offset + batch)
		}
		return began
	}
	crash := func(when string, disk *vfs.CrashMem, flushed int64) {
		for range 10 {
			after := disk.Crash(rng)
			began := finish(after, func(int64) {})
			f := must(after.OpenFile("/a.csv", os.O_RDONLY, 0))
			if got := string(must(io.ReadAll(io.NewSectionReader(f, 0, 1<<20)))); got != "n\n0\n1\n2\n3\n4\n5\n6\n7\n8\n" || began < flushed {
				t.Fatalf("after a crash %s with %d records flushed: %q, resumed at %d", when, flushed, got, began)
			}
		}
	}
	disk := vfs.NewCrashMem()
	var flushed int64
	disk.OnEffect(func(step int) {
		crash(fmt.Sprintf("at step %d", step), disk, flushed)
		killed, flushed := disk.Kill(), flushed
		killed.OnEffect(func(later int) { crash(fmt.Sprintf("%d steps after a kill at step %d", later, step), killed, flushed) })
		finish(killed, func(next int64) { flushed = next })
		crash(fmt.Sprintf("at the end, after a kill at step %d", step), killed, records)
	})
	finish(disk, func(next int64) { flushed = next })
}
