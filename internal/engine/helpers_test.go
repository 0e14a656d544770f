// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/engine/task/tasktest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/serde"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Plans of hand-made nodes.
type (
	rec   = tasktest.Record
	entry = tasktest.Entry
)

var (
	source, operator, sink = tasktest.Source, tasktest.Operator, tasktest.Sink
	countStore, count      = tasktest.CountStore, tasktest.Count
	counting, joined       = tasktest.Counting, tasktest.Joined
	build, passOn          = tasktest.Build, tasktest.PassOn
)

// guarantee is that of all applications of these tests that name none. "make test" has one and "make race" the other.
var guarantee = map[string]engine.Guarantee{"": engine.AtLeastOnce, "exactly-once": engine.ExactlyOnce}[os.Getenv("TEST_GUARANTEE")]

// fill puts n records into topic in, keys k0 to k9 in turn, and returns the counts.
func fill(c *kafkaiotest.Cluster, n int) map[string]int64 {
	want := map[string]int64{}
	for i := range n {
		key := "k" + strconv.Itoa(i%10)
		want[key]++
		c.Append("in", kafkaio.AnyPartition, plan.Raw{Key: []byte(key), Value: []byte("v"), Timestamp: int64(i)})
	}
	return want
}

// cluster has topics in and out.
func cluster(partitions int32) *kafkaiotest.Cluster {
	c := kafkaiotest.New("cluster-1")
	c.Create("in", partitions, nil)
	c.Create("out", 1, nil)
	return c
}

// app starts p with settings for tests and closes it at the end of t.
func app(t *testing.T, c *kafkaiotest.Cluster, p *plan.Plan, with ...func(*engine.Config)) *engine.App {
	t.Helper()
	cfg := engine.Config{
		Connect: c.Connect, Workers: 2, CommitInterval: 50 * time.Millisecond, Log: slog.New(slog.DiscardHandler),
		Guarantee: guarantee,
	}
	for _, w := range with {
		w(&cfg)
	}
	a, err := engine.Start(t.Context(), p, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = closeApp(a) })
	return a
}

func closeApp(a *engine.App) error {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Limit(10*time.Second))
	defer cancel()
	return a.Close(ctx)
}

// until waits for a condition that other goroutines bring about.
func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	pollUntil(t, what, 2*time.Millisecond, testkit.Limit(10*time.Second), ok)
}

func pollUntil(t testing.TB, what string, every, limit time.Duration, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(every)
	defer tick.Stop()
	for end := time.Now().Add(limit); !ok(); <-tick.C {
		if time.Now().After(end) {
			t.Fatalf("%s: not within %v", what, limit)
		}
	}
}

// committed waits until all of topic in is committed.
func committed(t *testing.T, c *kafkaiotest.Cluster) {
	t.Helper()
	info, _ := c.Topic("in")
	until(t, "all input committed", func() bool {
		for n := range info.Partitions {
			p := kafkaio.Partition{Topic: "in", Num: n}
			if recs := c.Records(p); len(recs) > 0 && c.Committed("app", p) != recs[len(recs)-1].Offset+1 {
				return false
			}
		}
		return true
	})
}

// folded is what a changelog says: the last value of each key.
func folded(c *kafkaiotest.Cluster, topic string) map[string]int64 {
	got := map[string]int64{}
	info, _ := c.Topic(topic)
	for n := range info.Partitions {
		for _, r := range c.Records(kafkaio.Partition{Topic: topic, Num: n}) {
			v, err := serde.Int64.Decode(r.Value)
			if err != nil {
				panic(err)
			}
			got[string(r.Key)] = v
		}
	}
	return got
}

// stored reads what the bases of a backend hold, as a new process finds them: with
// what the changelog has beyond their positions.
func stored(t *testing.T, b statestore.Backend, store string, partitions int32) (map[string]int64, []statestore.Header) {
	t.Helper()
	got := map[string]int64{}
	var headers []statestore.Header
	for n := range partitions {
		db, err := b.Open(fmt.Sprintf("cluster-1/app/in-%d", n))
		if err != nil {
			t.Fatal(err)
		}
		base, err := db.Base(store)
		if err != nil {
			t.Fatal(err)
		}
		h, _, err := base.Header()
		if err != nil {
			t.Fatal(err)
		}
		headers = append(headers, h)
		it, err := base.Iterate(nil, nil, statestore.Forward)
		if err != nil {
			t.Fatal(err)
		}
		for it.Next() {
			v, err := serde.Int64.Decode(it.Value()[8:])
			if err != nil {
				t.Fatal(err)
			}
			got[string(it.Key())] = v
		}
		if err := it.Close(); err != nil {
			t.Fatal(err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return got, headers
}

// logBuffer keeps what is logged.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *logBuffer) count(s string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.buf.String(), s)
}

func (b *logBuffer) into(cfg *engine.Config) {
	cfg.Log = slog.New(slog.NewTextHandler(b, nil))
}
