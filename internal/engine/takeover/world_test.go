// SPDX-License-Identifier: Apache-2.0

package takeover_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
)

func TestMain(m *testing.M) {
	if testkit.Long() { // the shared Apache Kafka outlives the tests
		os.Exit(m.Run())
	}
	goleak.VerifyTestMain(m)
}

// A world is one application in a cluster, with the topics <app>.clicks, <app>.users and <app>.out.
type world struct {
	*testing.T
	ctx        context.Context
	cancel     func()
	addr, app  string
	partitions int32
	client     *kgo.Client
	admin      *kadm.Client
	log        logBuffer
}

func bundled(t *testing.T) string {
	b, err := broker.Open(vfs.NewContext(t.Context(), vfs.NewMem()), broker.Config{
		Dir: "/data", Listen: "127.0.0.1:0", GroupMinSessionTimeout: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b.Bootstrap()[0]
}

func newWorld(t *testing.T, addr, app string, partitions int32) *world {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	w := &world{T: t, ctx: ctx, cancel: cancel, addr: addr, app: app, partitions: partitions}
	t.Cleanup(func() {
		if cancel(); t.Failed() {
			t.Logf("log of %s:\n%s", app, &w.log)
		}
	})
	w.client = w.newClient()
	w.admin = kadm.NewClient(w.client)
	for _, name := range []string{".clicks", ".users", ".out"} {
		w.create(app + name)
	}
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) newClient(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(w.addr), kgo.UnknownTopicRetries(-1), kgo.DisableClientMetrics(), kgo.MetadataMinAge(10*time.Millisecond))...)
	w.must(err)
	w.Cleanup(c.Close)
	return c
}

// create makes a topic. configs are name=value.
func (w *world) create(topic string, configs ...string) {
	set := map[string]*string{}
	for _, c := range configs {
		name, value, _ := strings.Cut(c, "=")
		set[name] = &value
	}
	_, err := w.admin.CreateTopic(w.ctx, w.partitions, 1, set, topic)
	w.must(err)
}

func record(topic, key, value string, at int64) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Timestamp: time.UnixMilli(at)}
}

func (w *world) send(recs ...*kgo.Record) {
	w.Helper()
	w.must(w.client.ProduceSync(w.ctx, recs...).FirstErr())
}

func (w *world) await(what string, met func() bool) {
	w.Helper()
	for !met() {
		if backoff.Sleep(w.ctx, 20*time.Millisecond) != nil {
			w.Fatal("waited in vain for ", what)
		}
	}
}

func (w *world) awaitLog(text string) {
	w.Helper()
	w.await(text, func() bool { return strings.Contains(w.log.String(), text) })
}

func (w *world) start(t *processor.Topology, cfg processor.Config) *processor.App {
	cfg.Brokers, cfg.CommitInterval = []string{w.addr}, 20*time.Millisecond
	cfg.Logger = slog.New(slog.NewTextHandler(&w.log, nil))
	app, err := processor.Start(w.ctx, t, cfg)
	w.must(err)
	w.Cleanup(func() { w.cancel(); <-app.Done() })
	return app
}

func (w *world) open() *kafkaio.Kafka {
	k, err := kafkaio.Open(kafkaio.Config{Brokers: []string{w.addr}, Group: w.app})
	w.must(err)
	return k
}

// unread returns the committed records of a topic that the application has not read, as "key value".
func (w *world) unread(k *kafkaio.Kafka, topic string) (texts []string) {
	topics, err := k.Topics(w.ctx, topic)
	w.must(err)
	offsets, err := k.AllCommitted(w.ctx, false)
	w.must(err)
	for n := range topics[topic].Partitions {
		p := kafkaio.Partition{Topic: topic, Num: n}
		ends, err := k.Settled(w.ctx, []kafkaio.Partition{p}, nil)
		end := ends[p].Offset
		w.must(err)
		for r, at := k.Read(p, topics[topic].ID, offsets[p].Offset, end), offsets[p].Offset; at < end; {
			recs, next, err := r.Next(w.ctx)
			if _, purged := errors.AsType[*kafkaio.OutOfRangeError](err); purged {
				return w.unread(k, topic)
			}
			w.must(err)
			for _, rec := range recs {
				texts = append(texts, string(rec.Key)+" "+string(rec.Value))
			}
			at = next.Offset
		}
	}
	return texts
}

// drain waits until the application has committed all records of some topics, which are named without its id. app is nil
// for Java.
func (w *world) drain(app *processor.App, topics ...string) {
	w.Helper()
	k := w.open()
	defer k.Close()
	for _, topic := range topics {
		w.await("the commit of "+topic, func() bool {
			if app != nil {
				w.must(app.Err())
			}
			return len(w.unread(k, w.app+topic)) == 0
		})
	}
}

func (w *world) results() []string {
	k := w.open()
	defer k.Close()
	return slices.Sorted(slices.Values(w.unread(k, w.app+".out")))
}

func (w *world) wantResults(want ...string) {
	w.Helper()
	if diff := cmp.Diff(want, w.results()); diff != "" {
		w.Errorf("results (-want +got):\n%s", diff)
	}
}

// snapshot returns what a refusal must not change.
func (w *world) snapshot() []any {
	k := w.open()
	defer k.Close()
	offsets, err := k.AllCommitted(w.ctx, false)
	w.must(err)
	topics, err := k.AllTopics(w.ctx)
	w.must(err)
	var names []string
	var parts []kafkaio.Partition
	for name, t := range topics {
		if !t.Private {
			names, parts = append(names, name), append(parts, kafkaio.Partition{Topic: name})
		}
	}
	ends, err := k.Ends(w.ctx, parts)
	w.must(err)
	configs, err := k.TopicConfigs(w.ctx, names, []string{"retention.ms", "message.timestamp.after.max.ms"})
	w.must(err)
	return []any{offsets, ends, configs}
}

func (w *world) wantRefusal(t *processor.Topology, cfg processor.Config, texts ...string) {
	w.Helper()
	before := w.snapshot()
	app := w.start(t, cfg)
	w.await("the start", func() bool { return app.Err() != nil || app.State() == processor.Running })
	err := app.Close(w.ctx)
	for _, text := range texts {
		if !errors.Is(err, processor.ErrTakeOver) || !strings.Contains(err.Error(), text) {
			w.Errorf("Err() = %v, want ErrTakeOver with %q", err, text)
		}
	}
	if diff := cmp.Diff(before, w.snapshot()); diff != "" {
		w.Errorf("the refusal has changed the cluster:\n%s", diff)
	}
}

type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
