// SPDX-License-Identifier: Apache-2.0

package schema_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/registry"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/topic"
)

// A world is a broker and a registry. Programs reach the registry through a front that can fail.
type world struct {
	*testing.T
	ctx      context.Context
	brokers  []string
	server   *registry.Registry
	admin    *sr.Client       // does not go through the front
	direct   *schema.Registry // likewise
	registry *schema.Registry
	client   *kgo.Client

	status  atomic.Int32  // of the front's answers; 0: the registry's
	refused chan struct{} // a request has met status
}

const silent = -1 // as a status: no answer

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newWorld(t *testing.T, topics ...string) *world {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	b := must(broker.Open(ctx, broker.Config{Listen: "127.0.0.1:0", Logger: quiet}))
	t.Cleanup(func() { b.Close() })
	w := &world{T: t, ctx: ctx, brokers: b.Bootstrap(), refused: make(chan struct{}, 1)}
	w.server = must(registry.Open(ctx, registry.Config{Brokers: w.brokers, Listen: "127.0.0.1:0", Logger: quiet}))
	t.Cleanup(func() { w.server.Close() })
	front := httptest.NewServer(w)
	t.Cleanup(front.Close)
	w.admin = must(sr.NewClient(sr.URLs(w.server.URL())))
	w.direct = schema.NewRegistry(schema.Config{URL: w.server.URL(), Timeout: testkit.Patience})
	w.registry = schema.NewRegistry(schema.Config{URL: front.URL, Timeout: time.Hour})
	w.client = must(kgo.NewClient(kgo.SeedBrokers(w.brokers...)))
	t.Cleanup(w.client.Close)
	must(kadm.NewClient(w.client).CreateTopics(ctx, 3, 1, nil, topics...))
	return w
}

func (w *world) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	status := w.status.Load()
	if status == 0 {
		w.server.ServeHTTP(rw, r)
		return
	}
	select {
	case w.refused <- struct{}{}:
	default:
	}
	if status == silent {
		<-r.Context().Done()
		return
	}
	http.Error(rw, "<html>sorry</html>", int(status))
}

func (w *world) await(c <-chan struct{}) {
	w.Helper()
	select {
	case <-c:
	case <-w.ctx.Done():
		w.Fatal("it did not happen")
	}
}

// start runs a program without local state. It skips every record that fails.
func (w *world) start(t *processor.Topology) *millrace.Instance {
	in := must(millrace.Start(w.ctx, t, millrace.Config{Brokers: w.brokers, Engine: processor.Config{
		Logger: quiet, Workers: 1, CommitInterval: 20 * time.Millisecond,
		OnDecodeError: processor.Skip(), OnProcessError: processor.Skip(), OnProduceError: processor.Skip(),
	}}))
	w.Cleanup(func() { _ = in.Close(w.ctx) })
	return in
}

func (w *world) stop(in *millrace.Instance) {
	w.Helper()
	if err := in.Close(w.ctx); err != nil {
		w.Fatalf("close: %v", err)
	}
}

func (w *world) failure(t *processor.Topology) error {
	w.Helper()
	app := w.start(t).App
	w.await(app.Done())
	return app.Err()
}

func (w *world) register(subject string, t sr.SchemaType, text string) sr.SubjectSchema {
	return must(w.admin.CreateSchema(w.ctx, subject, sr.Schema{Type: t, Schema: text}))
}

func (w *world) hasSubjects(want ...string) {
	w.Helper()
	equal(w, slices.Sorted(slices.Values(must(w.admin.Subjects(w.ctx)))), want)
}

func (w *world) produce(r ...*kgo.Record) { must(w.client.ProduceSync(w.ctx, r...).First()) }

func send[K, V any](w *world, to topic.Topic[K, V], k K, v V) {
	w.produce(&kgo.Record{Topic: to.Name(), Key: must(to.KeySerde().Encode(k)), Value: must(to.ValueSerde().Encode(v))})
}

// records waits for the first n of a topic.
func (w *world) records(topic string, n int) (all []*kgo.Record) {
	w.Helper()
	c := must(kgo.NewClient(kgo.SeedBrokers(w.brokers...), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(50*time.Millisecond)))
	defer c.Close()
	for len(all) < n {
		f := c.PollFetches(w.ctx)
		if err := f.Err(); err != nil {
			w.Fatalf("%d of %d records of %s: %v", len(all), n, topic, err)
		}
		all = append(all, f.Records()...)
	}
	return all
}

// nth waits for a value, counted from 1, of a topic with one key.
func nth[K, V any](w *world, from topic.Topic[K, V], n int) V {
	w.Helper()
	return must(from.ValueSerde().Decode(w.records(from.Name(), n)[n-1].Value))
}

func equal[T any](t testing.TB, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func says(t testing.TB, err error, parts ...string) {
	t.Helper()
	t.Log(err)
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("error = %v, want one with %q", err, part)
		}
	}
}

func errOf[T any](_ T, err error) error { return err }
