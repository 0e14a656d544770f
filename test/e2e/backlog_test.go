// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// A history is three days of orders and payments in the topics of the program testdata/orders, up to 5 s out of order.
type history struct {
	addr, name string
	end        int64    // the start of its last minute, which stays open
	rows       []string // of a naive computation, sorted
}

func loadHistory(t *testing.T, addr, name string) *history {
	t.Helper()
	const orders, customers, minute = 30_000, 40, 60_000
	createTopics(t, addr, name+".orders", name+".payments", name+".out")
	began, rnd := time.Now().Add(-73*time.Hour).Truncate(time.Minute).UnixMilli(), testkit.Rand(t)
	h, counts := &history{addr: addr, name: name, end: began + 72*60*minute + 5*minute}, map[string]int{}
	var records []*kgo.Record
	add := func(topic, id, ref string, at int64) {
		records = append(records, &kgo.Record{Topic: name + topic, Key: []byte(id), Value: fmt.Appendf(nil, `{"ID":%q,"Ref":%q,"At":%d}`, id, ref, at)})
	}
	for i := range int64(orders) {
		now := began + minute + i*72*60*minute/orders
		id, customer, at := fmt.Sprint("o", i), fmt.Sprint("c", rnd.IntN(customers)), now-rnd.Int64N(5000)
		add(".orders", id, customer, at)
		counts[fmt.Sprint("count ", customer, " ", at-at%minute)]++
		paid := now + 58_000 - rnd.Int64N(5000)
		if add(".payments", "p"+id, id, paid); paid-at <= minute {
			h.rows = append(h.rows, fmt.Sprint("paid ", id, " p", id))
		}
	}
	for c := range customers {
		add(".orders", fmt.Sprint("last", c), fmt.Sprint("c", c), h.end)
	}
	for window, n := range counts {
		h.rows = append(h.rows, fmt.Sprint(window, " ", n))
	}
	slices.Sort(h.rows)
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.UnknownTopicRetries(-1))
	check(t, err)
	defer client.Close()
	check(t, client.ProduceSync(t.Context(), records...).FirstErr())
	return h
}

// results runs two instances, and kills each once when results have come. It returns the first so many, sorted.
func (h *history) results(t *testing.T, n int) (rows []string) {
	t.Helper()
	program := testkit.Build(t, "test/e2e/testdata/orders")
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(h.addr), kgo.ConsumeTopics(h.name+".out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	check(t, err)
	defer client.Close()
	start := func(dir string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program, "--brokers", h.addr, "--data", dir)
		cmd.Env = append(os.Environ(), "NAME="+h.name)
		begin(t, cmd)
		return cmd
	}
	readUpTo := func(n int) {
		for len(rows) < n && ctx.Err() == nil {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { rows = append(rows, string(r.Value)) })
		}
	}
	dirs := []string{t.TempDir(), t.TempDir()}
	running := []*exec.Cmd{start(dirs[0]), start(dirs[1])}
	for i, dir := range dirs {
		readUpTo(min(len(rows)+1, n))
		kill(t, running[i])
		running[i] = start(dir)
	}
	readUpTo(n)
	for _, cmd := range running {
		kill(t, cmd)
	}
	slices.Sort(rows)
	return rows
}

func TestABacklogBehindRepartitionTopicsGivesTheRightResultsThroughKills(t *testing.T) {
	t.Parallel()
	b, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	check(t, err)
	defer b.Close()
	for name, addr := range map[string]func(*testing.T) string{
		"bundled": func(*testing.T) string { return b.Addr() },
		"kafka":   func(t *testing.T) string { return kafkatest.Shared(t).Addr },
	} {
		t.Run(name, func(t *testing.T) {
			h := loadHistory(t, addr(t), "backlog")
			expectRows(t, h.rows, h.results(t, len(h.rows)))
		})
	}
}

func TestWindowsAndJoinsGiveTheRowsOfFlink(t *testing.T) {
	testkit.OnlyLong(t)
	h := loadHistory(t, kafkatest.Shared(t).Addr, "flink")
	dir, err := kafkanode.Jars("flink-sql", "Flink SQL (150 MB)", "test", "e2e", "testdata", "flink", "pom.xml")
	check(t, err)
	jars, err := filepath.Glob(filepath.Join(dir, "*.jar"))
	check(t, err)
	out, err := kafkatest.Java(t, "test/e2e/testdata/flink/Orders.java", jars...)(h.addr, h.name).CombinedOutput()
	if err != nil {
		t.Fatalf("Flink: %v\n%s", err, out[max(0, len(out)-8000):])
	}
	var want []string
	for line := range strings.Lines(string(out)) {
		// Flink closes all windows at the end of its input.
		if row, ok := strings.CutPrefix(strings.TrimSpace(line), "row "); ok && !strings.Contains(row, fmt.Sprint(" ", h.end, " ")) {
			want = append(want, row)
		}
	}
	slices.Sort(want)
	expectRows(t, h.rows, want)
	expectRows(t, want, h.results(t, len(want)))
}

func expectRows(t *testing.T, want, got []string) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%d rows, want %d (-want +got):\n%.2000s", len(got), len(want), diff)
	}
}
