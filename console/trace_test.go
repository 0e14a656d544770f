// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

var numbered = topic.Of[int64, int64]("numbered")

// startTraced starts an instance of a count. Without brokers, it starts a broker too.
func startTraced(t *testing.T, token string, brokers ...string) *millrace.Instance {
	t.Helper()
	top := processor.NewTopology("traced")
	kstream.From(top, numbered).GroupByKey().Count("counts")
	cfg := millrace.Config{HTTP: "127.0.0.1:0", Partitions: 2, Brokers: brokers, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}}
	if cfg.Engine.Queries.Token = token; len(brokers) == 0 {
		cfg.Listen = "127.0.0.1:0"
	}
	i, err := millrace.Start(context.Background(), top, cfg) // which is closed in order
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeInstance(t, i) })
	return i
}

// openTrace returns the lines of a trace, and a function with which the viewer leaves.
func openTrace(t *testing.T, i *millrace.Instance, query string) (*bufio.Scanner, func()) {
	t.Helper()
	client := http.Client{Timeout: testkit.Patience}
	resp, err := client.Get(i.ConsoleURL() + "api/trace?" + query) //nolint:noctx // of this test's own server
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	lines := bufio.NewScanner(resp.Body)
	awaitLine(t, lines, `"state":"traced"`)
	return lines, func() { resp.Body.Close() }
}

// awaitTrue calls a function until it returns true.
func awaitTrue(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ticker, timeout := time.NewTicker(5*time.Millisecond), time.After(testkit.Patience)
	defer ticker.Stop()
	for !holds() {
		select {
		case <-ticker.C:
		case <-timeout:
			t.Fatalf("it never holds that %s", what)
		}
	}
}

func runningTasks(i *millrace.Instance) (partitions []int32) {
	for _, task := range i.App.Progress().Tasks {
		if task.Running {
			partitions = append(partitions, task.ID.Partition)
		}
	}
	return partitions
}

func TestATraceFollowsATaskToAnotherInstanceAndBack(t *testing.T) {
	first := startTraced(t, "")
	client, err := first.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	keys := map[int32]int64{}
	for key := int64(0); len(keys) < 2; key++ {
		encoded, _ := numbered.KeySerde().Encode(key)
		keys[kafkaio.PartitionFor(encoded, 2)] = key
	}
	lines, leave := openTrace(t, first, fmt.Sprintf("key=%d&key=%d", keys[0], keys[1]))
	expectOn := func(i *millrace.Instance, partition int32, value int64) {
		t.Helper()
		key, _ := numbered.KeySerde().Encode(keys[partition])
		encoded, _ := numbered.ValueSerde().Encode(value)
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: numbered.Name(), Partition: partition, Key: key, Value: encoded}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		awaitLine(t, lines, fmt.Sprintf(`"value":%d`, value))
		if address := instance.Of(i.App).Address; !strings.Contains(lines.Text(), address) {
			t.Errorf("the passage is not from %s: %s", address, lines.Text())
		}
	}

	second := startTraced(t, "", first.BrokerAddr())
	awaitLine(t, lines, instance.Of(second.App).Address+`","state":"traced"`)
	awaitTrue(t, "the second instance has a task", func() bool { return len(runningTasks(second)) == 1 })
	moved := runningTasks(second)[0]
	expectOn(second, moved, 101)
	expectOn(first, 1-moved, 102)

	_, leaveToo := openTrace(t, second, "key=1")
	leaveToo()
	awaitTrue(t, "the trace of a viewer who has left ends on both instances", func() bool {
		return len(*instance.Of(first.App).Engine.Traces().Open()) == 1 && len(*instance.Of(second.App).Engine.Traces().Open()) == 1
	})

	closeInstance(t, second)
	awaitLine(t, lines, `"state":"left"`)
	expectOn(first, moved, 103)
	leave()
	awaitTrue(t, "no trace is open", func() bool { return instance.Of(first.App).Engine.Traces().Open() == nil })
}

func TestATraceNamesAnInstanceThatItCannotCover(t *testing.T) {
	first := startTraced(t, "")
	second := startTraced(t, "secret", first.BrokerAddr())
	lines, _ := openTrace(t, first, "key=1")
	awaitLine(t, lines, instance.Of(second.App).Address+`","state":"silent","error":"it responds with 401`)
}

func TestInvalidTracesAreRejected(t *testing.T) {
	i := startTraced(t, "")
	expect := func(query string, status int, detail string) {
		t.Helper()
		if got, text := answerOf(t, i.ConsoleURL()+"api/trace?"+query); got != status || !strings.Contains(text, detail) {
			t.Errorf("%.40s gets %d %s, want %d and %s", query, got, text, status, detail)
		}
	}
	expect("", http.StatusBadRequest, "the key is missing")
	expect("keys=1", http.StatusBadRequest, "no parameter")
	expect("key=ann", http.StatusBadRequest, "not a value of any key type")
	expect("key=%ff", http.StatusBadRequest, "not UTF-8")
	expect("key="+strings.Repeat("1", 2000), http.StatusBadRequest, "at most 1024 bytes")
	expect(strings.Repeat("key=1&", 17), http.StatusBadRequest, "at most 16 keys")
	for range 8 {
		openTrace(t, i, "key=1")
	}
	expect("key=1", http.StatusTooManyRequests, "8 traces are open")
}
