// SPDX-License-Identifier: Apache-2.0

package takeover_test

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/takeover"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/window"
)

// The tests of this file write what Java leaves behind themselves.

func long(n int64) string { return string(binary.BigEndian.AppendUint64(nil, uint64(n))) }

func windowOf(key string, start int64) string { return key + long(start) + "\x00\x00\x00\x00" }

// left returns the application "a", which Java has stopped at a stream time of 55 s.
func left(t *testing.T, partitions int32) *world {
	w := newWorld(t, bundled(t), "a", partitions)
	w.commit("a.clicks", 0)
	return w
}

func (w *world) commit(topic string, offset int64) {
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: topic, At: offset, LeaderEpoch: -1, Metadata: base64.StdEncoding.EncodeToString([]byte("\x02" + long(55_000)))})
	w.must(w.admin.CommitAllOffsets(w.ctx, w.app, offsets))
}

// store makes a changelog with one row, of the time 25 s.
func (w *world) store(name, key, value string, configs ...string) {
	topic := "a-" + name + "-changelog"
	w.create(topic, append([]string{"cleanup.policy=compact"}, configs...)...)
	w.send(record(topic, key, value, 25_000))
}

func (w *world) repartition(name, key, value string) {
	topic := "a-" + name + "-repartition"
	w.create(topic)
	w.send(record(topic, key, value, 25_000))
}

func (w *world) click(user, page string, at int64) { w.send(record("a.clicks", user, page, at)) }

func (w *world) run(parts ...func(shop)) {
	w.Helper()
	w.drain(w.start(w.shop(parts...), processor.Config{}), ".clicks", "-by-page-repartition")
}

const windowed = "cleanup.policy=compact,delete"

func TestWhatWouldBeLostOrMisreadIsRefused(t *testing.T) {
	lower, broken := serde.String, serde.String
	lower.Decode = func(b []byte) (string, error) { return strings.ToLower(string(b)), nil }
	broken.Decode = func([]byte) (string, error) { panic("oh") }
	table := func(w *world) { w.store("t", "Ann", "x") }
	for _, c := range []struct {
		name string
		java func(*world)
		ours func(shop)
		want string
	}{
		{"another serde", func(w *world) { w.store("counts", "ann", "four") }, shop.counts, "offset 0: decode value: int64: length 4"},
		{"other bytes of a key", table, func(s shop) { s.clicks.Keys(lower).ToTable("t") }, `writes the key "Ann" as "ann"`},
		{"a serde that panics", table, func(s shop) { s.clicks.Keys(broken).ToTable("t") }, "panics: oh"},
		{"windows as plain rows", func(w *world) { w.store("counts", windowOf("ann", 20_000), long(1), windowed) }, shop.counts, "has windows or sessions"},
		{"plain rows as windows", func(w *world) { w.store("windows", "a rather long plain key", long(1)) }, shop.windows, "another kind"},
		{"sessions as windows", func(w *world) { w.store("windows", "ann"+long(25_000)+long(20_000), long(1)) }, shop.windows, "another kind"},
		{"windows as sessions", func(w *world) { w.store("sessions", windowOf("annabel", 20_000), long(1)) }, shop.sessions, "another kind"},
		{"shorter windows", func(w *world) { w.store("windows", windowOf("ann", 25_000), long(1)) }, shop.windows, "another size"},
		{"longer windows", func(w *world) { w.store("windows", windowOf("ann", 0), long(1)) }, shop.windows, "another size"},
		{"versions in Java", func(w *world) { w.store("counts", "ann", long(1), "min.compaction.lag.ms=90000000") }, shop.counts, "is versioned"},
		{"versions here", table, func(s shop) { s.clicks.ToTable("t", ktable.Versioned(time.Hour)) }, "another format"},
		{"a suppress buffer", table, func(s shop) { s.users().Suppress("t", ktable.UntilTimeLimit(time.Hour)) }, "another format"},
		{"a renamed store", table, shop.counts, "--take-over-without a-counts-changelog,a-t-changelog "},
		{"unread records", func(w *world) { w.repartition("KSTREAM-7", "a", "a") }, shop.names, `name the operator "KSTREAM-7"`},
		{"unread changes of a table", func(w *world) { w.repartition("g", "a", "\x00\x00") }, func(s shop) { s.users().GroupBy("g", second) }, "changes of a table"},
		{"unread records of another serde", func(w *world) { w.repartition("g", "a", "a") }, func(s shop) { s.clicks.Keys(broken).Repartition("g") }, "cannot take the unread"},
		{"another partitioner", func(w *world) {
			w.create("a-pages-changelog", "cleanup.policy=compact")
			r := record("a-pages-changelog", "a", long(1), 0)
			r.Partition = 1 - kafkaio.PartitionFor(r.Key, 2)
			w.must(w.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(w.ctx, r).FirstErr())
		}, shop.pages, "another partitioner"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := left(t, 2)
			c.java(w)
			w.wantRefusal(w.shop(c.ours), processor.Config{}, c.want)
		})
	}
}

func TestNamedTopicsAreDoneWithout(t *testing.T) {
	w := left(t, 1)
	w.store("old", "ann", long(7))
	w.repartition("old", "a", "a")
	w.click("ann", "a", 0)
	w.wantRefusal(w.shop(shop.counts), processor.Config{TakeOverWithout: []string{"old"}}, `TakeOverWithout names "old"`)
	w.drain(w.start(w.shop(shop.counts), processor.Config{TakeOverWithout: []string{"a-old-changelog", "a-old-repartition", "a-counts-changelog"}}), ".clicks")
	w.wantResults("count ann=1")
}

func TestAReplacedValueMayHaveAnyForm(t *testing.T) {
	w := left(t, 1)
	w.store("counts", "ann", "old")
	w.send(record("a-counts-changelog", "ann", long(7), 0))
	w.click("ann", "a", 0)
	w.run(shop.counts)
	w.wantResults("count ann=8")
}

func TestASchemaRegistryThatIsAwayIsWaitedFor(t *testing.T) {
	var back atomic.Bool
	values := serde.Int64
	values.Decode = func(b []byte) (int64, error) {
		if !back.Swap(true) {
			return 0, schemabinding.ErrUnavailable
		}
		return serde.Int64.Decode(b)
	}
	w := left(t, 1)
	w.store("counts", "ann", long(7))
	w.click("ann", "a", 0)
	w.run(func(s shop) { counted(s, "count", s.clicks.GroupByKey().Count("counts", ktable.Values(values))) })
	w.wantResults("count ann=8")
}

func TestUnreadRecordsOfARepartitionTopicCount(t *testing.T) {
	w := left(t, 1)
	w.store("pages", "a", long(7))
	w.repartition("by-page", "a", "read")
	w.commit("a-by-page-repartition", 1)
	w.send(record("a-by-page-repartition", "a", "unread", 0))
	w.run(shop.pages)
	w.wantResults("page a=8")
}

func TestARepartitionTopicThatWasReadMayGetAnotherName(t *testing.T) {
	w := left(t, 1)
	w.store("pages", "a", long(7))
	w.repartition("KSTREAM-7", "a", "a")
	w.commit("a-KSTREAM-7-repartition", 1)
	w.click("ann", "a", 0)
	w.run(shop.pages)
	w.wantResults("page a=8")
}

func TestWindowsCloseByTheTimeThatTheirStepHasSeen(t *testing.T) {
	w := left(t, 1)
	w.store("windows", windowOf("ann", 20_000), long(7), windowed, "retention.ms=86412000")
	w.click("ann", "closed", 19_000)
	w.click("ann", "open, though the stream time is 55 s", 21_000)
	w.run(shop.windows)
	w.wantResults("window ann@20000/30000=8")
	k := w.open()
	defer k.Close()
	if got, err := k.TopicConfig(w.ctx, "a-windows-changelog", "retention.ms"); got != "-1" {
		t.Errorf("retention.ms = %q, %v, want -1", got, err)
	}
}

func TestRowsBehindTheLastCommitCloseNoWindow(t *testing.T) {
	w := left(t, 1)
	w.create("a-windows-changelog", windowed)
	w.send(record("a-windows-changelog", windowOf("bob", 90_000), long(1), 90_000))
	w.click("ann", "closed", 49_000)
	w.click("ann", "open", 56_000)
	w.run(shop.windows)
	w.wantResults("window ann@50000/60000=1")
}

func TestRowsBehindAnOpenTransactionAreWaitedFor(t *testing.T) {
	w := left(t, 1)
	w.store("counts", "ann", long(1))
	dead := w.newClient(kgo.TransactionalID("a-dead"))
	w.must(dead.BeginTransaction())
	w.must(dead.ProduceSync(w.ctx, record("a-counts-changelog", "bob", "aborted", 0)).FirstErr())
	w.send(record("a-counts-changelog", "ann", long(7), 0))
	w.click("ann", "a", 0)
	w.click("bob", "a", 0)
	app := w.start(w.shop(shop.counts), processor.Config{})
	w.awaitLog("waiting for a transaction")
	w.must(dead.EndTransaction(w.ctx, kgo.TryAbort))
	w.drain(app, ".clicks")
	w.wantResults("count ann=8", "count bob=1")
}

// optimized leaves a table without a changelog, of which Java has read all but the last record.
func (w *world) optimized() {
	w.send(record("a.users", "ann", "Ann", 1), record("a.users", "bob", "Bob", 2), record("a.users", "cyd", "Cyd", 3),
		&kgo.Record{Topic: "a.users", Key: []byte("cyd")}, &kgo.Record{Topic: "a.users"}, record("a.users", "ann", "later", 9))
	w.commit("a.users", 5)
	for _, user := range users[:3] {
		w.click(user, "a", 5)
	}
}

func TestOneOfSeveralInstancesTakesOver(t *testing.T) {
	w := left(t, 1)
	w.optimized()
	k := w.open()
	defer k.Close()
	var apps []*processor.App
	w.must(k.Hold(w.ctx, nil, time.Minute, func(context.Context, *kafkaio.Holder) error {
		for range 3 {
			app := w.start(w.shop(shop.names), processor.Config{SessionTimeout: 6 * time.Second})
			w.await("the wait", func() bool { return w.phase(app) == "waiting" })
			apps = append(apps, app)
		}
		return nil
	}))
	for _, app := range apps {
		w.await("the end", func() bool { return w.phase(app) == "done" || app.Err() != nil })
		w.drain(app, ".clicks")
	}
	w.wantResults("name ann=Ann", "name bob=Bob")
	if n := strings.Count(w.log.String(), `msg="taken over`); n != 1 {
		t.Errorf("%d take-overs, want 1", n)
	}
}

// phase reads the metric.
func (w *world) phase(app *processor.App) string {
	registry := prometheus.NewRegistry()
	registry.MustRegister(app.Collector())
	families, err := registry.Gather()
	w.must(err)
	for _, f := range families {
		if f.GetName() == "millrace_app_take_over" {
			return f.Metric[0].Label[1].GetValue()
		}
	}
	return ""
}

// A mortal is a cluster whose process dies before one of its changes.
type mortal struct {
	*kafkaio.Kafka
	changes int
	die     func()
}

func (m *mortal) change() {
	if m.changes--; m.changes < 0 {
		m.die()
	}
}

func (m *mortal) Producer() kafkaio.Producer { return mortalLane{m.Kafka.Producer(), m} }

func (m *mortal) SetTopicConfigs(ctx context.Context, topic string, configs map[string]string) error {
	m.change()
	return m.Kafka.SetTopicConfigs(ctx, topic, configs)
}

type mortalLane struct {
	kafkaio.Producer
	of *mortal
}

func (l mortalLane) Append(d *kafkaio.Dest, key, value []byte, at int64, headers []processor.Header) error {
	if l.of.change(); l.of.changes < 0 {
		return context.Canceled
	}
	err, acked := l.Producer.Append(d, key, value, at, headers), make(chan error, 1)
	l.Barrier(func(err error) { acked <- err })
	return errors.Join(err, <-acked)
}

func TestATakeOverThatIsCutShortIsRepeated(t *testing.T) {
	final := func(s shop) {
		counted(s, "final", s.clicks.GroupByKey().Windowed(tens).Emit(window.OnClose).Count("windows"))
	}
	for changes := range 6 { // two changes of configs, four rows
		t.Run(fmt.Sprint(changes), func(t *testing.T) {
			w := left(t, 1)
			w.optimized()
			w.store("windows", windowOf("ann", 20_000), long(7), windowed)
			w.click("eve", "a", 60_000)
			p, err := plan.GraphOf(w.shop(shop.names, final)).Build()
			w.must(err)
			ctx, die := context.WithCancel(w.ctx)
			k := w.open()
			defer k.Close()
			err = takeover.Run(ctx, takeover.Config{
				Cluster: &mortal{k, changes, die}, Plan: p, Replication: 1, Session: time.Minute, Readers: 1,
				Log: slog.New(slog.DiscardHandler), Meter: &takeover.Meter{},
			})
			if !errors.Is(err, context.Canceled) {
				t.Fatalf("Run() = %v, want it cut short", err)
			}
			w.run(shop.names, final)
			w.wantResults("final ann@20000/30000=7", "name ann=Ann", "name bob=Bob")
		})
	}
}
