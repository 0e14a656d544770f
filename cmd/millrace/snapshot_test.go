// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// runVisits starts an instance that counts the topic "visits".
func runVisits(t *testing.T, broker, data string) *millrace.Instance {
	t.Helper()
	top := processor.NewTopology("visits-app")
	kstream.From(top, topic.Of[string, string]("visits")).GroupByKey().Count("counts")
	i, err := millrace.Start(context.Background(), top, millrace.Config{ // which is closed in order
		Brokers: []string{broker}, Data: data, HTTP: "127.0.0.1:0", Partitions: 2,
		Engine: processor.Config{Logger: quiet, CommitInterval: 50 * time.Millisecond},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = i.Close(context.Background()) })
	return i
}

// command runs a command in this process.
func command(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return commandWith(t, new(cli.Flags), args...)
}

func commandWith(t *testing.T, flags *cli.Flags, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	root := newRoot(flags)
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(&out)
	err := root.ExecuteContext(t.Context())
	return out.String(), err
}

// visit counts some keys once more, and waits until all of that is committed.
func visit(t *testing.T, i *millrace.Instance, keys int) {
	t.Helper()
	client, err := i.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var records []*kgo.Record
	for n := range keys {
		records = append(records, &kgo.Record{Topic: "visits", Key: fmt.Appendf(nil, "key%d", n), Value: []byte("v")})
	}
	args := []string{"app", "query", "counts", "--from", "key", "--http", strings.TrimSuffix(i.ConsoleURL(), "/")}
	last := map[int32]int64{}
	for _, r := range client.ProduceSync(t.Context(), records...) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		last[r.Record.Partition] = max(last[r.Record.Partition], r.Record.Offset)
	}
	for partition, offset := range last {
		args = append(args, "--after", fmt.Sprintf("visits:%d:%d", partition, offset))
	}
	if out, err := command(t, args...); err != nil {
		t.Fatal(out, err)
	}
}

type snapshotResult struct {
	Tasks []struct {
		Task         string
		FetchedBytes int64
	}
	Missing     []string
	NoSavepoint string
}

// snapshot takes one without --brokers, on a machine that has no broker.
func snapshot(t *testing.T, i *millrace.Instance, dir string) (r snapshotResult, fetched int64) {
	t.Helper()
	noBroker := &cli.Flags{Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }}
	out, err := commandWith(t, noBroker, "app", "snapshot", "visits-app", dir, "--json", "--http", strings.TrimSuffix(i.ConsoleURL(), "/"))
	if err == nil {
		err = json.Unmarshal([]byte(out), &r)
	}
	if err != nil || len(r.Missing) > 0 || len(r.Tasks) != 2 || !strings.Contains(r.NoSavepoint, "--brokers") {
		t.Fatalf("%s\n%v", out, err)
	}
	for _, task := range r.Tasks {
		fetched += task.FetchedBytes
	}
	return r, fetched
}

// A new machine goes on from a copy that was taken while two instances worked, and reads only what came after it.
func TestSnapshotStartsANewMachine(t *testing.T) {
	broker := newBrokerOverTCP(t)
	one := runVisits(t, broker, t.TempDir())
	visit(t, one, 1) // the first has both tasks
	two := runVisits(t, broker, t.TempDir())
	for deadline := time.Now().Add(testkit.Patience); len(one.App.Progress().Tasks) != 1 || len(two.App.Progress().Tasks) != 1; {
		if time.Now().After(deadline) {
			t.Fatal("the instances do not share the tasks")
		}
		waitABit(t)
	}
	visit(t, one, 5000)

	dir := filepath.Join(t.TempDir(), "backup")
	_, first := snapshot(t, one, dir)
	tables := tablesOf(t, dir)
	visit(t, two, 10)
	_, second := snapshot(t, two, dir)
	if second > first/3 {
		t.Errorf("the second snapshot has fetched %d bytes, the first %d", second, first)
	}
	kept := 0
	for name, info := range tablesOf(t, dir) {
		if before := tables[name]; before != nil && os.SameFile(before, info) {
			kept++
		}
	}
	if kept == 0 {
		t.Errorf("no table of %v was kept", tables)
	}
	visit(t, one, 3)
	for _, i := range []*millrace.Instance{one, two} {
		if err := i.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}

	data := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(data, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	machine := runVisits(t, broker, data)
	for key, want := range map[string]string{"key0": "4", "key2": "3", "key9": "2", "key4999": "1"} {
		out, err := command(t, "app", "query", "counts", key, "--timeout", "60s", "--http", strings.TrimSuffix(machine.ConsoleURL(), "/"))
		if err != nil || out != key+"\t"+want+"\n" {
			t.Errorf("%s: %q, %v; want %s", key, out, err, want)
		}
	}
	restored := int64(0)
	for _, task := range machine.App.Progress().Tasks {
		restored += task.Restored
	}
	const markers = 3 + 2 // one behind each record at most, and one behind the snapshot of each partition
	if restored < 3 || restored > 3+markers {
		t.Errorf("%d offsets of changelogs were restored, want the 3 records behind the snapshot and their markers", restored)
	}
}

func waitABit(t *testing.T) {
	t.Helper()
	select {
	case <-time.After(50 * time.Millisecond):
	case <-t.Context().Done():
	}
}

func tablesOf(t *testing.T, dir string) map[string]os.FileInfo {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "state", "*", "visits-app", "*", "*.sst"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no tables in %s: %v", dir, err)
	}
	tables := map[string]os.FileInfo{}
	for _, name := range names {
		if tables[name], err = os.Stat(name); err != nil {
			t.Fatal(err)
		}
	}
	return tables
}
