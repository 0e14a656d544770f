// SPDX-License-Identifier: Apache-2.0

package file_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connect/file"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// lines returns those of a file, which may be missing.
func (s *scene) lines(name string) []string {
	text, _ := os.ReadFile(s.path(name))
	return slices.Collect(strings.Lines(string(text)))
}

func (s *scene) awaitLines(name string, n int) {
	s.Helper()
	connecttest.Await(s, fmt.Sprint(n, " lines"), func() error {
		if got := len(s.lines(name)); got < n {
			return fmt.Errorf("%s has %d", name, got)
		}
		return nil
	})
}

func TestKafkaConnectsConfigsWork(t *testing.T) {
	t.Parallel()
	s := newScene(t, file.Source{})
	s.write("in.csv", "a,b\n\n1,2\n")
	connecttest.Worker(t, connecttest.Broker(t).Addr, map[string]map[string]string{
		"local-file-source": {"connector.class": "FileStreamSource", "tasks.max": "1", "file": s.path("in.csv"), "topic": "connect-test", "batch.size": "2000"},
		"local-file-sink": {
			"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector", "tasks.max": "1", "file": s.path("out.csv"), "topics": "connect-test",
		},
	})
	s.awaitLines("out.csv", 3)
	s.append("in.csv", "3,4\n")
	if s.awaitLines("out.csv", 4); s.read("out.csv") != s.read("in.csv") {
		t.Errorf("the copy is %q, want %q", s.read("out.csv"), s.read("in.csv"))
	}
}

func TestRowsOfRotatingFilesArriveOnceThroughKills(t *testing.T) {
	t.Parallel()
	kills, rng := 4, testkit.Rand(t)
	if testkit.Long() {
		kills = 60
	}
	s, b := newScene(t, file.Source{}), connecttest.Broker(t)
	b.CreateTopic("rows", 4)
	s.write("in/rows.csv", "n;text\n")
	worker := connecttest.Worker(t, b.Addr, map[string]map[string]string{
		"in": {
			"connector.class": "file-source", "path": s.path("in"), "follow": "true", "poll.interval.ms": "5", "key": "n", "topic": "rows", "tasks.max": "2",
		},
		"out": {"connector.class": "file-sink", "path": s.path("out.jsonl"), "topics": "rows", "offset.flush.interval.ms": "5", "tasks.max": "2"},
	})
	var want []string
	load := func() {
		var text strings.Builder
		for range 1 + rng.IntN(1500) {
			fmt.Fprintf(&text, "%d;\"two\nlines\"\r\n", len(want))
			want = append(want, fmt.Sprintf(`{"n":%d,"text":"two\nlines"}`+"\n", len(want)))
		}
		cut := rng.IntN(text.Len())
		s.append("in/rows.csv", text.String()[:cut])
		<-time.After(time.Duration(rng.IntN(10)) * time.Millisecond)
		s.append("in/rows.csv", text.String()[cut:])
		if rng.IntN(5) == 0 {
			s.rename("in/rows.csv", fmt.Sprint("in/rows.csv.", len(want)))
			s.write("in/rows.csv", "n;text\n")
		}
	}
	for range kills {
		load()
		s.awaitLines("out.jsonl", len(want))
		for range 2 + rng.IntN(8) {
			load()
		}
		worker.Kill()
		load()
		worker.Start()
	}
	load()
	s.awaitLines("out.jsonl", len(want))
	slices.Sort(want)
	connecttest.Await(t, "each row once", func() error { // an append may be under way
		if got := slices.Sorted(slices.Values(s.lines("out.jsonl"))); !slices.Equal(got, want) {
			return fmt.Errorf("%d lines, want %d", len(got), len(want))
		}
		return nil
	})
	if got := len(b.Records("rows")); got != len(want) {
		t.Errorf("the topic has %d records, want %d", got, len(want))
	}
}
