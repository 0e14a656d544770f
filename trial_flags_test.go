// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"flag"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func shouting() *processor.Topology {
	t := processor.NewTopology("passing")
	kstream.From(t, topic.Of[string, string]("in")).MapValues(strings.ToUpper).To(topic.Of[string, string]("out"))
	return t
}

func TestTheFlagsOfATrialFindTheBundledBrokerRunningOrStopped(t *testing.T) {
	quiet := processor.Config{Logger: slog.New(slog.DiscardHandler)}
	data, rows := t.TempDir(), filepath.Join(t.TempDir(), "rows.jsonl")
	deployed, err := Start(t.Context(), passing(), Config{Data: data, Listen: "127.0.0.1:0", Engine: quiet})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = deployed.Close(t.Context()) }() // it is closed below, unless the test fails before
	client, err := deployed.NewClient(kgo.ConsumeTopics("out"))
	if err != nil {
		t.Fatal(err)
	}
	client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte("a\x1b"), Timestamp: time.UnixMilli(5)})
	client.PollRecords(t.Context(), 1)
	client.Close()

	addr := deployed.BrokerAddr()
	wantStatus := func(topology *processor.Topology, want int, args ...string) {
		t.Helper()
		s, status := settings{Engine: quiet}, 0
		if err := listen(&s, flag.NewFlagSet("", flag.ContinueOnError), append(args, "--data", data, "--listen", addr), nil); err != nil {
			t.Fatal(err)
		}
		err := s.run(t.Context(), topology)
		if err != nil {
			status = exitStatus(err)
		}
		if status != want {
			t.Errorf("%q: status %d (%v), want %d", args, status, err, want)
		}
	}
	wantStatus(passing(), 0, "--trial")
	wantStatus(passing(), 1, "--trial", "--finish")
	wantStatus(passing(), 1, "--trial-json", "--until", "4")
	if err := deployed.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantStatus(shouting(), 3, "--trial-rows", rows)
	const want = `{"name":"out","store":false,"kind":"changed","key":"k","timestamp":5,"deployed":"a\u001b","new":"A\u001b"}` + "\n"
	if got, err := os.ReadFile(rows); string(got) != want {
		t.Errorf("the rows are %s (%v), want %s", got, err, want)
	}
}
