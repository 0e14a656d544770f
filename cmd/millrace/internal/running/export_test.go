// SPDX-License-Identifier: Apache-2.0

package running_test

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/cli/clitest"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A profile is stored as MessagePack.
type profile struct {
	Big   int64
	Score float64
	Raw   []byte
	Seen  map[string]int
}

// A site is an instance of an application that aggregates the topic "visits" in many ways.
type site struct {
	*millrace.Instance
	f       *cli.Flags
	emitted chan string // the results of "counts", "minutes" and "stays"
}

func (s *site) topology(id string) *processor.Topology {
	t := processor.NewTopology(id)
	visits := kstream.From(t, topic.Of[string, string]("visits"))
	byKey := visits.GroupByKey()
	kstream.FromTable(byKey.Count("counts", ktable.Emit(window.OnCommit))).Foreach(func(r processor.Record[string, opt.V[int64]]) {
		s.emitted <- fmt.Sprint("counts ", r.Key, " ", r.Value.Value)
	})
	kstream.FromTable(byKey.Windowed(window.Tumbling(time.Minute)).Emit(window.OnClose).Count("minutes")).Foreach(func(r processor.Record[window.Key[string], opt.V[int64]]) {
		s.emitted <- fmt.Sprint("minutes ", r.Key.Key, " ", r.Value.Value)
	})
	kstream.FromTable(byKey.Sessions(window.Session(time.Minute)).Emit(window.OnClose).Count("stays")).Foreach(func(r processor.Record[window.SessionKey[string], opt.V[int64]]) {
		s.emitted <- fmt.Sprint("stays ", r.Key.Key, " ", r.Value.Value)
	})
	visits.GroupBy("by-page", func(_, page string) string { return page }).Aggregate("profiles", agg.Of(func() profile { return profile{} }, func(p profile, page string) profile {
		p = profile{Big: max(p.Big, 1<<60) + 1, Raw: []byte{0xff, 0}, Seen: map[string]int{"a": 1, "b": 2, "c": 3, "d": 4}}
		if page == "nan" {
			p.Score = math.NaN()
		}
		return p
	}))
	visits.ToTable("last").Index("by-page", func(page string) string { return page })

	visits.ToTable("grouped").GroupBy("regrouped", func(_, page string) string { return page }).Count("per-page")
	visits.ToTable("versions", ktable.Versioned(time.Hour))
	visits.ToTable("expiring", ktable.Expire(time.Hour))
	byKey.Windowed(window.Sliding(time.Second)).Count("sliding")
	byKey.Windowed(window.Hopping(time.Minute, time.Second)).Emit(window.OnClose).Count("slices")
	byKey.CountWindows(window.Count(2)).Count("pairs")
	return t
}

func startSite(t *testing.T, f *cli.Flags, id string, change func(*millrace.Config)) *site {
	t.Helper()
	s := &site{f: f, emitted: make(chan string, 1000)}
	cfg := millrace.Config{
		Brokers: strings.Split(f.Brokers, ","), HTTP: "127.0.0.1:0", Control: true, Partitions: 3,
		Engine: processor.Config{Dial: f.Dial, Guarantee: processor.ExactlyOnce, Logger: slog.New(slog.DiscardHandler)},
	}
	if change != nil {
		change(&cfg)
	}
	var err error
	if s.Instance, err = millrace.Start(context.Background(), s.topology(id), cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.stop(t) })
	return s
}

func (s *site) stop(t *testing.T) {
	if err := s.Close(context.Background()); err != nil {
		t.Error(err)
	}
}

func (s *site) run(t *testing.T, input string, args ...string) (string, error) {
	t.Helper()
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(running.Commands(&cli.Flags{Timeout: testkit.Patience})...)
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetIn(strings.NewReader(input))
	root.SetArgs(append(args, "--http", s.ConsoleURL()))
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	err := root.ExecuteContext(ctx)
	return out.String(), err
}

func (s *site) must(t *testing.T, input string, args ...string) string {
	t.Helper()
	out, err := s.run(t, input, args...)
	if err != nil {
		t.Fatalf("%v: %v", args, err)
	}
	return out
}

func (s *site) rows(t *testing.T, store string) []string {
	t.Helper()
	return slices.Sorted(strings.Lines(s.must(t, "", "export", store)))
}

// visit writes a record for each key at a time in seconds, partitioned as librdkafka does.
func visit(t *testing.T, f *cli.Flags, second int64, page string, keys ...string) {
	t.Helper()
	cl, err := f.Client(t.Context(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	_, _ = kadm.NewClient(cl).CreateTopic(t.Context(), 3, 1, nil, "visits") // it may exist
	for _, key := range keys {
		r := &kgo.Record{Topic: "visits", Partition: int32(crc32.ChecksumIEEE([]byte(key)) % 3), Key: []byte(key), Value: []byte(page), Timestamp: time.Unix(second, 0)}
		if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

var visitors = []string{"ann", "bob", "cy", "di", "ed", "flo", "gus", "hal", "", "\xff\x00", `{"$bytes":"AA=="}`, "null"}

func toTheEnd(cfg *millrace.Config) { cfg.Engine.End = &processor.End{} }

func (s *site) awaitEnd(t *testing.T) *site {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	if _, err := s.App.AwaitEnd(ctx); err != nil {
		t.Fatal(err)
	}
	return s
}

func paused(cfg *millrace.Config) { cfg.Engine.Paused = true }

func TestAnExportSeedsAnotherApplicationWithTheSameRows(t *testing.T) {
	f := clitest.Broker(t)
	visit(t, f, 600, "home", visitors...)
	visit(t, f, 610, "nan", visitors[:3]...)
	visit(t, f, 620, "\xfe", visitors[3:5]...)
	original := startSite(t, f, "original", toTheEnd).awaitEnd(t)
	first, second := startSite(t, f, "copy", paused), startSite(t, f, "copy", paused)
	for tick := time.Tick(20 * time.Millisecond); len(first.App.Hosts()) < 2 || len(first.App.Hosts()[0].Tasks)*len(first.App.Hosts()[1].Tasks) == 0; {
		<-tick
	}
	stores := []string{"counts", "minutes", "stays", "profiles", "last"}
	compare := func(s *site) {
		t.Helper()
		for _, store := range stores {
			if diff := cmp.Diff(original.rows(t, store), s.rows(t, store)); diff != "" {
				t.Errorf("store %s (-original +copy):\n%s", store, diff)
			}
		}
		if got := s.must(t, "", "query", "last", "nan", "--index", "by-page"); strings.Count(got, "\n") != 3 {
			t.Errorf("the index has %q, want three rows", got)
		}
	}
	for _, store := range stores {
		file := filepath.Join(t.TempDir(), "rows.jsonl")
		original.must(t, "", "export", store, file)
		first.must(t, "", "import", store, file)
	}
	compare(second)
	first.stop(t)
	second.stop(t)
	compare(startSite(t, f, "copy", paused)) // restored from the changelogs

	for store, want := range map[string]string{
		"counts":   `{"key":{"$bytes":"/wA="},"value":1,"timestamp":600000}`,
		"minutes":  `{"key":"ann","window":{"start":600000,"end":660000},"value":2,"timestamp":610000}`,
		"stays":    `{"key":"ann","window":{"start":600000,"end":610000},"value":2,"timestamp":610000}`,
		"profiles": `{"key":"home","value":{"Big":1152921504606846988,"Score":0,"Raw":"/wA=","Seen":{"a":1,"b":2,"c":3,"d":4}},"timestamp":600000}`,
	} {
		if rows := original.rows(t, store); !slices.Contains(rows, want+"\n") {
			t.Errorf("the export of %s lacks %s:\n%s", store, want, rows)
		}
	}
}

func TestImportedRowsAreUpdatedByLaterRecords(t *testing.T) {
	f := clitest.Broker(t)
	keys := visitors[:8]
	visit(t, f, 610, "home", keys...)
	s := startSite(t, f, "site", paused)
	var counts, minutes, stays string
	want := []string{"minutes only 5", "stays only 5"}
	for _, key := range keys {
		counts += fmt.Sprintf("{\"key\":%q,\"value\":1}\r\n\r\n{\"key\":%[1]q,\"value\":40}\r\n", key)
		minutes += fmt.Sprintf(`{"key":%q,"window":{"start":600000,"end":660000},"value":50}`+"\n", key)
		stays += fmt.Sprintf(`{"key":%q,"window":{"start":590000,"end":600000},"value":60}`+"\n", key)
		want = append(want, "counts "+key+" 42", "minutes "+key+" 51", "stays "+key+" 61")
	}
	s.must(t, `{"key":"gone","value":1}`, "import", "counts", "-")
	if out := s.must(t, "\ufeff"+counts+`{"key":"gone","value":null}`, "import", "counts", "-"); out != "rows put: 16, deleted: 1\n" {
		t.Errorf("the import prints %q", out)
	}
	s.must(t, minutes+`{"key":"only","window":{"start":600000,"end":660000},"value":5}`, "import", "minutes", "-")
	s.must(t, stays+`{"key":"only","window":{"start":590000,"end":600000},"value":5}`, "import", "stays", "-")
	if rows := s.rows(t, "counts"); len(rows) != len(keys) || len(s.emitted) > 0 {
		t.Fatalf("the store has %q, and %d results were emitted; want a row per key, and none", rows, len(s.emitted))
	}
	visit(t, f, 800, "home", keys...)
	s.App.Resume()
	for limit := time.After(testkit.Patience); len(want) > 0; {
		select {
		case got := <-s.emitted:
			if !slices.Contains(want, got) && !strings.HasSuffix(got, " 41") {
				t.Errorf("emitted %q", got)
			}
			want = slices.DeleteFunc(want, func(w string) bool { return w == got })
		case <-limit:
			t.Fatalf("not emitted: %q", want)
		}
	}

	var before []string
	for tick := time.Tick(20 * time.Millisecond); strings.Count(fmt.Sprint(before), `"start":780000`) < len(keys); <-tick {
		before = s.rows(t, "minutes")
	}
	late := `{"key":"ann","window":{"start":0,"end":60000},"value":1}` + "\n" + `{"key":"ann","window":{"start":6000000,"end":6060000},"value":1}`
	if out := s.must(t, late, "import", "minutes", "-"); !strings.Contains(out, "have expired: 1") {
		t.Errorf("the import of an expired window prints %q", out)
	}
	if after := s.rows(t, "minutes"); len(after) != len(before)+1 {
		t.Errorf("a later window has changed the rows from %q to %q", before, after)
	}
}

func TestABadImportChangesNothing(t *testing.T) {
	s := startSite(t, clitest.Broker(t), "site", nil)
	file := filepath.Join(t.TempDir(), "rows.jsonl")
	many := strings.Repeat(`{"key":"a","value":"`+strings.Repeat("x", 100_000)+"\"}\n", 50) // several batches
	for _, tt := range []struct{ store, text, want string }{
		{"last", many + "\n{\"key\":\"b\",\"value\":7}", "rows.jsonl:52: value: 7 is not a string"},
		{"last", `{"key":"a","value":"` + strings.Repeat("x", 2<<20) + `"}`, "the changelog takes up to"},
		{"counts", `{"key":"a","value":1}` + "\n" + `{"key":"b","value":1`, "rows.jsonl:2: want one JSON object"},
		{"counts", `{"key":"a"}`, `"value" is missing`},
		{"counts", `{"key":null,"value":1}`, `"key" is missing`},
		{"counts", `{"key":"a","value":1.5}`, "is not a value of int64"},
		{"counts", `{"key":"a","value":{"$bytes":"AA=="}}`, "decode value"},
		{"counts", `{"key":"a","value":1,"timestamp":-1}`, "rows.jsonl:1:"},
		{"counts", `{"key":"a","value":1,"partition":3}`, "there is no partition 3"},
		{"counts", `{"key":"a","value":1,"window":{"start":0,"end":1}}`, "has no windows"},
		{"profiles", `{"key":"a","value":{"Bgi":1}}`, "Bgi"},
		{"minutes", `{"key":"a","value":1}`, `"window" is missing`},
		{"minutes", `{"key":"a","value":1,"window":{"start":1,"end":60001}}`, "it has one from 0 to 60000"},
		{"stays", `{"key":"a","value":1,"window":{"start":2,"end":1}}`, "ends before it starts"},
		{"stays", `{"key":"a","value":1,"window":{"start":2,"end":9000000000000000}}`, "in the future"},
		{"grouped", "", `through topic "site-regrouped-repartition"`},
		{"versions", "", "it is versioned"},
		{"expiring", "", "depends on its rows"},
		{"sliding", "", `store "sliding-hidden-rows" depends`},
		{"slices", "", "it keeps slices"},
		{"pairs", "", "internal format"},
		{"nothing", "", "no such store"},
	} {
		if err := os.WriteFile(file, []byte(tt.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := s.run(t, "", "import", tt.store, file); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("import of %.60q into %s: %.300v; want an error with %q", tt.text, tt.store, err, tt.want)
		}
	}
	s.must(t, `{"key":"a","value":1}`, "import", "counts", "-", "--dry-run")
	s.must(t, `{"key":"a","value":1}`, "import", "per-page", "-") // and so a commit has followed
	if rows := slices.Concat(s.rows(t, "last"), s.rows(t, "counts")); len(rows) > 0 {
		t.Errorf("the stores have %.200q", rows)
	}
}

func TestAnImportNeedsControl(t *testing.T) {
	s := startSite(t, clitest.Broker(t), "site", func(cfg *millrace.Config) { cfg.Control = false })
	if _, err := s.run(t, `{"key":"a","value":1}`, "import", "counts", "-"); err == nil || !strings.Contains(err.Error(), "--control") {
		t.Errorf("import: %v; want an error that names --control", err)
	}
	if rows := s.rows(t, "counts"); len(rows) > 0 {
		t.Errorf("the store has %q", rows)
	}
}
