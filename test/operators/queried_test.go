// SPDX-License-Identifier: Apache-2.0

//go:build unix

package operators

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
)

// queriedKeys is how many keys the table has. The value of each grows.
const queriedKeys = 50

// queried are the handles of a table, and of the indexes by value of that table and of a global copy of it.
type queried struct {
	query.Rows[string, int64]
	byValue, copyByValue query.IndexRows[string, int64, int64]
}

func startQueried(ctx context.Context, addr, data string) (*millrace.Instance, queried, error) {
	t := processor.NewTopology("queried")
	table := ktable.From(t, "latest", topic.Of[string, int64]("values"))
	copied, same := topic.Of[string, int64]("copied"), func(n int64) int64 { return n }
	table.To(copied)
	byValue, copyByValue := table.Index("by-value", same), ktable.Global(t, "copy", copied).Index("by-value", same)
	cfg := millrace.Config{Brokers: []string{addr}, Data: data, Partitions: 6, HTTP: "127.0.0.1:0"}
	cfg.Engine.CommitInterval, cfg.Engine.SessionTimeout = 300*time.Millisecond, 3*time.Second
	i, err := millrace.Start(ctx, t, cfg)
	if err != nil {
		return nil, queried{}, err
	}
	return i, queried{query.Table(i.App, table), query.Index(i.App, byValue), query.Index(i.App, copyByValue)}, nil
}

// TestQueriedInstance is an instance in a process of its own that asks, until its input ends.
func TestQueriedInstance(t *testing.T) {
	addr := os.Getenv(killedBroker)
	if addr == "" {
		t.Skip("the process that TestQueriesThroughKills starts")
	}
	i, table, err := startQueried(t.Context(), addr, os.Getenv(killedData))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	asking.Go(func() { askOnAndOn(ctx, t, table) })
	_, _ = io.Copy(io.Discard, os.Stdin)
	stop()
	asking.Wait()
	if err := i.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// askOnAndOn asks for keys and for all rows until ctx ends. Whatever happens to the instances, no value goes back, no
// row that was there is missing, and rows are in order. It returns what it has seen, and how often it was answered.
func askOnAndOn(ctx context.Context, t *testing.T, table queried) (seen map[string]int64, answers int) {
	seen = map[string]int64{}
	note := func(key string, value int64) {
		if value < seen[key] {
			t.Errorf("%s went back from %d to %d", key, seen[key], value)
		}
		seen[key] = value
	}
	for rng := testkit.Rand(t); ctx.Err() == nil; {
		key := fmt.Sprint("key-", rng.IntN(queriedKeys))
		bound, cancel := context.WithTimeout(ctx, patience)
		value, ok, err := table.Get(bound, key)
		_, was := seen[key]
		switch {
		case err != nil && ctx.Err() == nil:
			t.Errorf("%s: %v", key, err)
		case err == nil && !ok && was:
			t.Errorf("%s is gone", key)
		case ok:
			note(key, value)
			answers++
		}
		indexed, err := byIndex(bound, t, table.byValue)
		for key, value := range indexed {
			note(key, value)
		}
		if err == nil && len(indexed) < len(seen) {
			t.Errorf("the index has %d rows, and %d were seen", len(indexed), len(seen))
		}
		var keys []string
		var broken error
		for row, err := range table.All(bound) {
			if broken = err; err == nil {
				note(row.Key, row.Value)
				keys = append(keys, row.Key)
			}
		}
		cancel()
		if _, moved := errors.AsType[*query.UnavailableError](broken); broken != nil && !moved && ctx.Err() == nil {
			t.Logf("a scan broke off: %v", broken)
		}
		if broken == nil && (!slices.IsSorted(keys) || len(keys) < len(seen)) {
			t.Errorf("%d rows, and %d were seen: %v", len(keys), len(seen), keys)
		}
	}
	return seen, answers
}

// byIndex reads a whole index, and checks that it has each key once, in the order of the values.
func byIndex(ctx context.Context, t *testing.T, index query.IndexRows[string, int64, int64]) (map[string]int64, error) {
	rows, last := map[string]int64{}, int64(0)
	for row, err := range index.All(ctx) {
		if err != nil {
			return nil, err
		}
		if _, twice := rows[row.Key]; twice || row.Value < last {
			t.Errorf("the index has %v after %v", row, rows)
		}
		rows[row.Key], last = row.Value, row.Value
	}
	return rows, nil
}

// TestQueriesThroughKills asks four instances while three of them are killed again and again.
func TestQueriesThroughKills(t *testing.T) {
	others := startVictims(t, "TestQueriedInstance")
	ctx, cancel := context.WithTimeout(t.Context(), patience+time.Duration(others.kills)*6*time.Second)
	defer cancel()
	i, table, err := startQueried(ctx, others.addr, filepath.Join(t.TempDir(), "data"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = i.Close(context.Background()) }()
	client, err := i.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	asked, stop := context.WithCancel(ctx)
	var working sync.WaitGroup
	defer working.Wait()
	defer stop()
	answers := 0
	working.Go(func() { _, answers = askOnAndOn(asked, t, table) })
	last := map[string]*kgo.Record{}
	next := time.NewTicker(2 * killPause)
	defer next.Stop()
	for n := int64(1); others.kills > 0 && ctx.Err() == nil; n++ {
		var records []*kgo.Record
		for key := range queriedKeys {
			records = append(records, record{fmt.Sprint("key-", key), n, time.Now().UnixMilli()}.to("values"))
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for _, r := range records {
			last[string(r.Key)] = r
		}
		select {
		case <-next.C:
			others.kill(t)
		default:
		}
	}
	final := map[string]int64{}
	for key, r := range last {
		want, err := topic.Of[string, int64]("values").ValueSerde().Decode(r.Value)
		if err != nil {
			t.Fatal(err)
		}
		final[key] = want
		if got, _, err := table.Get(ctx, key, query.After("values", r.Partition, r.Offset)); got != want || err != nil {
			t.Errorf("%s is %d, want %d: %v", key, got, want, err)
		}
	}
	for _, index := range []query.IndexRows[string, int64, int64]{table.byValue, table.copyByValue} {
		testkit.Until(t, "the index has the last values", func() bool {
			rows, _ := byIndex(ctx, t, index)
			return maps.Equal(rows, final)
		})
	}
	stop()
	working.Wait()
	t.Logf("%d answers", answers)
}
