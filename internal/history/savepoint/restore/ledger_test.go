// SPDX-License-Identifier: Apache-2.0

package restore_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/history/savepoint/restore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/topic"
)

// A ledger is an application that counts the entries of accounts, each entry once.
type ledger struct {
	t      *testing.T
	ctx    context.Context
	link   kafkaio.Config
	stores state.Backend
	dir    string
	sent   int
	// through is an output that the entries pass before they are counted, or "" for a repartition topic.
	through string
	// more adds operators to the topology.
	more func(*kstream.KStream[string, int64])
}

const accounts, partitions = 10, 2

func bundled(t *testing.T) kafkaio.Config {
	b, err := broker.Open(t.Context(), broker.Config{Logger: slog.New(slog.DiscardHandler), CleanerBackoff: 10 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return kafkaio.Config{Brokers: []string{b.Addr()}, Dialer: b.Dial, Group: "ledger"}
}

func newLedger(t *testing.T, link kafkaio.Config) *ledger {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	t.Cleanup(cancel)
	l := &ledger{t: t, ctx: ctx, link: link, stores: pebble.At(t.TempDir()), dir: t.TempDir()}
	t.Cleanup(func() { l.stores.Close() })
	l.create("entries", partitions, "delete")
	l.create("counts", partitions, "compact")
	return l
}

func (l *ledger) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// cluster returns new clients, which have no cached metadata.
func (l *ledger) cluster() *topicadmin.Cluster {
	c, err := topicadmin.Connect(l.link, func(string) {})
	l.must(err)
	l.t.Cleanup(c.Close)
	return c
}

func (l *ledger) create(name string, n int32, policy string) {
	l.must(l.cluster().Create(l.ctx, []kafkaio.NewTopic{{Name: name, Partitions: n, Replication: 1, Configs: map[string]string{"cleanup.policy": policy}}}))
}

// topology returns the application. With the bug, it books the odd entries to another account.
func (l *ledger) topology(bug bool) *processor.Topology {
	t := processor.NewTopology(l.link.Group)
	entries := kstream.From(t, topic.Of[string, int64]("entries")).SelectKey(func(_ string, id int64) string {
		if bug && id%2 == 1 {
			return "wrong"
		}
		return fmt.Sprint("account", id%accounts)
	})
	if l.through == "" {
		entries = entries.Repartition("by-account")
	} else {
		entries.To(topic.Of[string, int64](l.through))
		entries = kstream.From(t, topic.Of[string, int64](l.through))
	}
	if l.more != nil {
		l.more(entries)
	}
	entries.GroupByKey().Count("counts").To(topic.Of[string, int64]("counts"))
	return t
}

// dropsDuplicates makes the order of entries matter, and adds a store that has their offsets.
func dropsDuplicates(entries *kstream.KStream[string, int64]) {
	entries.DropDuplicates("seen", 24*time.Hour, func(_ string, id int64) int64 { return id }).GroupByKey().Count("distinct")
}

func (l *ledger) produce(records ...*kgo.Record) {
	client, err := kgo.NewClient(l.link.ClientOptions()...)
	l.must(err)
	defer client.Close()
	l.must(client.ProduceSync(l.ctx, records...).FirstErr())
}

func entry(id int) *kgo.Record {
	return &kgo.Record{Topic: "entries", Key: fmt.Append(nil, id), Value: binary.BigEndian.AppendUint64(nil, uint64(id))}
}

func (l *ledger) send(n int) {
	var records []*kgo.Record
	for ; n > 0; n, l.sent = n-1, l.sent+1 {
		records = append(records, entry(l.sent))
	}
	l.produce(records...)
}

// run runs the application to the end of its input.
func (l *ledger) run(bug bool) error {
	app, err := processor.Start(l.ctx, l.topology(bug), processor.Config{
		Brokers: l.link.Brokers, Dial: l.link.Dialer, Stores: l.stores, Logger: slog.New(slog.DiscardHandler), End: &processor.End{},
	})
	l.must(err)
	if _, err := app.AwaitEnd(l.ctx); err != nil {
		_ = app.Close(l.ctx)
		return err
	}
	return app.Close(l.ctx)
}

func stopped(ctx context.Context, cut func(context.Context) error) error { return cut(ctx) }

func (l *ledger) take() *savepoint.Savepoint {
	l.t.Helper()
	s, err := savepoint.Take(l.ctx, l.cluster(), l.dir, savepoint.Options{Pause: stopped, Progress: func(int64) {}})
	l.must(err)
	return s
}

// spoil takes a savepoint after 100 entries, and processes 100 more with the bug.
func (l *ledger) spoil() *ledger {
	l.t.Helper()
	l.send(100)
	l.must(l.run(false))
	l.take()
	l.send(100)
	l.must(l.run(true))
	return l
}

func (l *ledger) options() restore.Options {
	return restore.Options{Link: l.link, Dir: l.dir, Stopped: func(context.Context) error { return nil }, Progress: func(string) {}}
}

func (l *ledger) restore(o restore.Options) *restore.Report {
	l.t.Helper()
	report, err := restore.Run(l.ctx, o)
	l.must(err)
	return report
}

func (l *ledger) each(name string, fn func(*plan.Raw)) {
	c := l.cluster()
	log, err := c.Log(l.ctx, name)
	l.must(err)
	for _, r := range c.Readers(log, log.Starts, log.Ends) {
		l.must(kafkaio.Each(l.ctx, r, func(r *plan.Raw) error { fn(r); return nil }))
	}
}

// wantCounts checks that a topic holds the counts of the first n entries.
func (l *ledger) wantCounts(name string, n int) {
	l.t.Helper()
	want, got := map[string]uint64{}, map[string]uint64{}
	for id := range n {
		want[fmt.Sprint("account", id%accounts)]++
	}
	l.each(name, func(r *plan.Raw) {
		if delete(got, string(r.Key)); r.Value != nil {
			got[string(r.Key)] = binary.BigEndian.Uint64(r.Value)
		}
	})
	if diff := cmp.Diff(want, got); diff != "" {
		l.t.Errorf("rows of %s (-want +got):\n%s", name, diff)
	}
}

// check runs the right version, and expects the counts of all entries.
func (l *ledger) check() {
	l.t.Helper()
	l.must(l.run(false))
	l.wantCounts("counts", l.sent)
}

// logs describes all topics, to detect any change.
func (l *ledger) logs() map[string]topicadmin.Log {
	c := l.cluster()
	all, err := c.Kafka.AllTopics(l.ctx)
	l.must(err)
	var names []string
	for name := range all {
		names = append(names, name)
	}
	logs, err := c.Logs(l.ctx, names...)
	l.must(err)
	return logs
}

// rejected expects that a restore fails and changes nothing.
func (l *ledger) rejected(o restore.Options, text string) {
	l.t.Helper()
	before := l.logs()
	_, err := restore.Run(l.ctx, o)
	wantError(l.t, err, text)
	if diff := cmp.Diff(before, l.logs()); diff != "" {
		l.t.Errorf("topics before (-) and after (+):\n%s", diff)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("error %v, want one with %q", err, text)
	}
}
