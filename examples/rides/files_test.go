// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/examples/rides/input"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/ridestest"
	"github.com/millrace/millrace/processor"
)

// TestMain lets a test run this binary as the program.
func TestMain(m *testing.M) {
	if os.Getenv("RIDES_MAIN") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestARunOverFilesEqualsTheNaiveComputationAndARunOverTopicsAlsoAfterAKill(t *testing.T) {
	end := noon.Add(time.Duration(testkit.Size(2, 3, 72)) * time.Hour)
	history, dir := input.History(testkit.Seed(t), noon, end), t.TempDir()
	must(t, input.Write(filepath.Join(dir, "in"), history))

	runOverFiles(t, dir, "first", "")
	results, overTopics := ridestest.Expect(t, history, end.Add(2*time.Hour)), runOverTopics(t, history)
	for _, name := range ridestest.Outputs {
		var got []string
		for line := range strings.Lines(output(t, dir, "first", name)) {
			key, value := splitRow(t, line)
			results.Add(name, []byte(key), value)
			got = append(got, key+" "+string(value))
		}
		if diff := cmp.Diff(slices.Sorted(slices.Values(overTopics[name])), slices.Sorted(slices.Values(got))); diff != "" {
			t.Errorf("%s (-over topics +over files):\n%.2000s", name, diff)
		}
	}
	results.Check()

	runOverFiles(t, dir, "second", "tasks have started")
	if written, _ := filepath.Glob(filepath.Join(dir, "second", "*.jsonl")); len(written) > 0 {
		t.Errorf("the killed run has written %v", written)
	}
	runOverFiles(t, dir, "second", "")
	for _, name := range ridestest.Outputs {
		if output(t, dir, "first", name) != output(t, dir, "second", name) {
			t.Errorf("%s differs after a kill", name)
		}
	}
	work, _ := filepath.Glob(filepath.Join(dir, "millrace-data", "*"))
	drafts, _ := filepath.Glob(filepath.Join(dir, "second", ".*"))
	if len(work)+len(drafts) > 0 {
		t.Errorf("the runs have left %v and %v", work, drafts)
	}
}

// runOverFiles runs the program in dir. If killAt is not empty, it kills the program when that text is logged.
func runOverFiles(t *testing.T, dir, out, killAt string) {
	t.Helper()
	program, err := os.Executable()
	must(t, err)
	cmd := exec.CommandContext(t.Context(), program)
	for _, name := range ridestest.Inputs {
		cmd.Args = append(cmd.Args, "--input", name+"=in/"+name)
	}
	for _, name := range ridestest.Outputs {
		cmd.Args = append(cmd.Args, "--output", name+"="+out+"/"+name+".jsonl")
	}
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "RIDES_MAIN=1")
	log, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if t.Log(lines.Text()); killAt != "" && strings.Contains(lines.Text(), killAt) {
			must(t, cmd.Process.Kill())
		}
	}
	if err := cmd.Wait(); (err != nil) != (killAt != "") {
		t.Fatalf("the program has ended with %v", err)
	}
}

func output(t *testing.T, dir, out, topic string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, out, topic+".jsonl"))
	must(t, err)
	return string(text)
}

// splitRow returns the key and the value of an output row.
func splitRow(t *testing.T, line string) (key string, value []byte) {
	t.Helper()
	var row struct {
		Key       string         `json:"__key"`
		Timestamp int64          `json:"__timestamp"`
		Value     jsontext.Value `json:",embed"`
	}
	must(t, json.Unmarshal([]byte(line), &row))
	return row.Key, row.Value
}

// runOverTopics returns the results of each topic as "key value".
func runOverTopics(t *testing.T, history []*kgo.Record) map[string][]string {
	t.Helper()
	ctx, log := t.Context(), slog.New(slog.DiscardHandler)
	b, err := broker.Open(ctx, broker.Config{Logger: log})
	must(t, err)
	defer func() { must(t, b.Close()) }()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopics(ctx, 4, 1, map[string]*string{"retention.ms": new("-1")}, slices.Concat(ridestest.Inputs, ridestest.Outputs)...)
	must(t, err)
	must(t, client.ProduceSync(ctx, history...).FirstErr())
	cfg := millrace.Config{Brokers: b.Bootstrap(), Engine: processor.Config{Dial: b.Dial, Logger: log}}
	summary, err := millrace.RunToEnd(ctx, topology(), cfg, processor.End{Finish: true})
	must(t, err)
	results := map[string][]string{}
	client.AddConsumeTopics(ridestest.Outputs...)
	for _, name := range ridestest.Outputs {
		for int64(len(results[name])) < summary.Written[name] {
			fetches := client.PollFetches(ctx)
			must(t, fetches.Err())
			for r := range fetches.RecordsAll() {
				results[r.Topic] = append(results[r.Topic], string(r.Key)+" "+string(r.Value))
			}
		}
	}
	return results
}
