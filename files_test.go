// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/file"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type sale struct {
	Shop string    `json:"shop"`
	At   time.Time `json:"at"`
}

type hourOfSales struct {
	Shop  string `json:"shop"`
	Hour  int    `json:"hour"`
	Sales int64  `json:"sales"`
}

var (
	sales       = topic.JSON[topic.NoKey, sale]("sales").Time(func(s sale) time.Time { return s.At })
	hourlySales = topic.JSON[string, hourOfSales]("hourly")
)

func countSales() *processor.Topology {
	t := processor.NewTopology("sales")
	counts := kstream.From(t, sales).GroupBy("by-shop", func(_ topic.NoKey, s sale) string { return s.Shop }).
		Windowed(window.Tumbling(time.Hour)).Emit(window.OnClose).Count("counts")
	kstream.FromTable(counts).Map(func(w window.Key[string], n opt.V[int64]) (string, hourOfSales) {
		return w.Key, hourOfSales{w.Key, time.UnixMilli(w.Start).UTC().Hour(), n.Value}
	}).To(hourlySales)
	return t
}

// A folder is a directory with the files of a run.
type folder struct {
	*testing.T
	dir string
}

func newFolder(t *testing.T, files map[string]string) folder {
	t.Parallel()
	f := folder{t, t.TempDir()}
	for name, content := range files {
		check(t, os.MkdirAll(filepath.Dir(f.path(name)), 0o700))
		check(t, os.WriteFile(f.path(name), []byte(content), 0o600))
	}
	return f
}

func (f folder) path(name string) string { return filepath.Join(f.dir, name) }

// bind returns a binding with options as names and values.
func (f folder) bind(topic, name string, options ...string) []millrace.File {
	bound := millrace.File{Topic: topic, Path: f.path(name), Options: map[string]string{}}
	for i := 0; i < len(options); i += 2 {
		bound.Options[options[i]] = options[i+1]
	}
	return []millrace.File{bound}
}

func (f folder) config() millrace.Config {
	return millrace.Config{Data: f.path("data"), Engine: processor.Config{Logger: slog.New(slog.NewTextHandler(f.Output(), nil))}}
}

func (f folder) run(t *processor.Topology, inputs, outputs []millrace.File) error {
	_, err := millrace.RunFiles(f.Context(), t, f.config(), millrace.Files{Inputs: inputs, Outputs: outputs})
	return err
}

func (f folder) want(name, content string) {
	f.Helper()
	got, err := os.ReadFile(f.path(name))
	check(f.T, err)
	if diff := cmp.Diff(content, string(got)); diff != "" {
		f.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

func (f folder) wantEntries(dir, names string) {
	f.Helper()
	entries, err := os.ReadDir(f.path(dir))
	check(f.T, err)
	var got []string
	for _, entry := range entries {
		got = append(got, entry.Name())
	}
	if strings.Join(got, " ") != names {
		f.Errorf("%s has %q, want %s", dir, got, names)
	}
}

func TestFilesOfTheSamePeriodInAnyOrderFillAllWindows(t *testing.T) {
	f := newFolder(t, map[string]string{
		"in/east.csv":   "shop,at\n007,2020-06-01 23:10\n007,2020-06-01 09:10\nb,2020-06-01 09:20\n",
		"in/west.jsonl": `{"shop":"007","at":"2020-06-01T09:59:59Z"}`,
		"in/_SUCCESS":   "done",
		"data/broker":   "of the live application",
	})
	top := countSales()
	connect.Sink(top, hourlySales, file.Sink{Path: f.path("live.csv")})
	check(t, f.run(top, f.bind("sales", "in"), f.bind("hourly", "out/hours.csv", "key", "none", "time", "none")))
	f.want("out/hours.csv", "shop,hour,sales\nb,9,1\n007,9,2\n007,23,1\n")
	f.wantEntries(".", "data in out")
	f.wantEntries("data", "broker")
	f.wantEntries("out", "hours.csv")
}

func TestATableOutputHasTheFinalRowsAndIsAnInputAgain(t *testing.T) {
	f := newFolder(t, map[string]string{"in.csv": "id,name,__tombstone\n2,old,\n1,gone,\n2,=new,\n1,,true\n3,\"a,\"\"b\"\"\n\",\n"})
	copyTable := func() *processor.Topology {
		top := processor.NewTopology("copy")
		ktable.From(top, "names", topic.Of[int64, string]("names")).To(topic.Of[int64, string]("copies"))
		return top
	}
	const want = "__key,value\n2,\"'=new\"\n3,\"a,\"\"b\"\"\n\"\n"
	check(t, f.run(copyTable(), f.bind("names", "in.csv", "key", "id"), f.bind("copies", "a.csv")))
	f.want("a.csv", want)
	check(t, f.run(copyTable(), f.bind("names", "a.csv"), append(f.bind("copies", "b.json.gz"), f.bind("copies", "b.jsonl")...)))
	f.want("b.jsonl", `{"__key":2,"value":"=new"}`+"\n"+`{"__key":3,"value":"a,\"b\"\n"}`+"\n")
	check(t, f.run(copyTable(), f.bind("names", "b.json.gz"), f.bind("copies", "c.csv")))
	f.want("c.csv", want)
}

func TestAStreamWithoutTimesKeepsItsOrderAndSeesTheWholeTable(t *testing.T) {
	var visits, want strings.Builder
	for i := 50; i > 0; i-- {
		fmt.Fprintf(&visits, "%c\n", 'a'+i*i%3)
		fmt.Fprintf(&want, "%c\n", 'A'+i*i%3)
	}
	f := newFolder(t, map[string]string{"visits.txt": visits.String(), "names.csv": "id,name,since\na,A,2020-06-02\nb,B,2020-06-01\na,old,2020-06-01\n"})
	top := processor.NewTopology("visits")
	kstream.From(top, topic.Unkeyed[string]("visits"), kstream.Latest()).SelectKey(func(_ topic.NoKey, id string) string { return id }).
		JoinTable(ktable.From(top, "names", topic.Of[string, string]("names")), func(_, name string) string { return name }, kstream.Named("by-id")).
		To(topic.Of[string, string]("named"))
	inputs := append(f.bind("visits", "visits.txt"), f.bind("names", "names.csv", "key", "id", "time", "since")...)
	check(t, f.run(top, inputs, f.bind("named", "named.txt", "format", "lines")))
	f.want("named.txt", want.String())
}

func TestTheUpdatesOfACountFollowTheOrderOfTheRows(t *testing.T) {
	var words, want strings.Builder
	counts := map[int]int{}
	for i := range 3000 {
		counts[i*i%5]++
		fmt.Fprintln(&words, i*i%5)
		fmt.Fprintf(&want, "%d:%d\n", i*i%5, counts[i*i%5])
	}
	f := newFolder(t, map[string]string{"words.txt": words.String()})
	top := processor.NewTopology("words")
	in := kstream.From(top, topic.Unkeyed[string]("words"))
	kstream.FromTable(in.GroupBy("by-word", func(_ topic.NoKey, word string) string { return word }).Count("counts")).
		Map(func(word string, n opt.V[int64]) (string, string) { return word, fmt.Sprint(word, ":", n.Value) }).
		To(topic.Of[string, string]("updates"))
	in.GroupBy("all", func(topic.NoKey, string) topic.NoKey { return topic.NoKey{} }).Count("total").To(topic.Of[topic.NoKey, int64]("total"))
	check(t, f.run(top, f.bind("words", "words.txt"), append(f.bind("updates", "updates.txt", "format", "lines"), f.bind("total", "total.csv")...)))
	f.want("updates.txt", want.String())
	f.want("total.csv", "value\n3000\n")
}

func TestAFailedRunLeavesTheOldOutputAndNothingElse(t *testing.T) {
	f := newFolder(t, map[string]string{"in.txt": "a\n", "out.csv": "old"})
	top := processor.NewTopology("failing")
	kstream.From(top, topic.Unkeyed[string]("in")).MapValues(func(string) string { panic("out of order") }).To(topic.Unkeyed[string]("out"))
	if err := f.run(top, f.bind("in", "in.txt"), f.bind("out", "out.csv")); err == nil || !strings.Contains(err.Error(), "out of order") {
		t.Errorf("RunFiles() = %v, want the operator's panic", err)
	}
	f.want("out.csv", "old")
	f.wantEntries(".", "in.txt out.csv")
}

func TestAFinishedRunWaitsForItsFileConnectors(t *testing.T) {
	f := newFolder(t, map[string]string{"in.csv": "shop,at\na,2020-06-01T09:10:00Z\na,2020-06-01T09:20:00Z\na,2020-06-01T10:00:00Z\n"})
	top := countSales()
	connect.Source(top, sales, file.Source{Path: f.path("in.csv")})
	connect.Source(top, sales, file.Source{Path: f.path("later.csv"), Follow: true}, connect.With("name", "follower"))
	connect.Sink(top, hourlySales, file.Sink{Path: f.path("out.csv")})
	_, err := millrace.RunToEnd(t.Context(), top, f.config(), processor.End{Finish: true})
	check(t, err)
	f.want("out.csv", "shop,hour,sales\na,9,2\na,10,1\n")
}
