// SPDX-License-Identifier: Apache-2.0

package otel_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/otel"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

var (
	in         = topic.Of[string, string]("in")
	out        = topic.Of[string, int64]("out")
	propagator = propagation.TraceContext{}
)

// counting counts by a new key, which takes a repartition topic and a second task.
func counting() *processor.Topology {
	t := processor.NewTopology("app")
	kstream.From(t, in).GroupBy("by-value", func(_, v string) string { return v }).Count("counts").To(out)
	return t
}

// spans is where a test's spans are made and kept.
func spans() (*tracetest.InMemoryExporter, *sdk.TracerProvider) {
	kept := tracetest.NewInMemoryExporter()
	return kept, sdk.NewTracerProvider(sdk.WithSyncer(kept))
}

// The span of a consumer leads through those of the two tasks back to the producer's.
func TestATraceGoesThroughAnApplication(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	kept, provider := spans()
	tracer := provider.Tracer("test")
	app, err := millrace.Start(ctx, counting(), millrace.Config{Engine: processor.Config{
		Trace: otel.Trace(otel.WithTracerProvider(provider), otel.WithPropagator(propagator)),
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = app.Close(ctx) }()
	client, err := app.NewClient(kgo.ConsumeTopics("out"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	sending, span := tracer.Start(ctx, "producer", trace.WithSpanKind(trace.SpanKindProducer))
	var headers []processor.Header
	propagator.Inject(sending, otel.Carrier{Headers: &headers})
	r := &kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte("v")}
	for _, h := range headers {
		r.Headers = append(r.Headers, kgo.RecordHeader(h))
	}
	if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
		t.Fatal(err)
	}
	span.End()

	fetched := client.PollRecords(ctx, 1)
	if err := fetched.Err(); err != nil {
		t.Fatal(err)
	}
	headers = nil
	for _, h := range fetched.Records()[0].Headers {
		headers = append(headers, processor.Header(h))
	}
	_, span = tracer.Start(propagator.Extract(ctx, otel.Carrier{Headers: &headers}), "consumer")
	span.End()

	client.Close()
	if err := app.Close(ctx); err != nil { // the application's last span may end after its result has come
		t.Fatal(err)
	}
	want := []string{"consumer", "process app-by-value-repartition", "process in", "producer"}
	if diff := cmp.Diff(want, path(kept.GetSpans(), span.SpanContext())); diff != "" {
		t.Errorf("spans from the consumer to the producer (-want +got):\n%s", diff)
	}
}

// path lists the names of a span and of those above it.
func path(all tracetest.SpanStubs, from trace.SpanContext) []string {
	for _, s := range all {
		if s.SpanContext.SpanID() == from.SpanID() {
			return append([]string{s.Name}, path(all, s.Parent)...)
		}
	}
	return nil
}

func TestSpansFollowTheMessagingConventions(t *testing.T) {
	kept, provider := spans()
	pipe(t, provider, "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
	all := kept.GetSpans()
	if len(all) != 2 {
		t.Fatalf("%d spans, want one for each task", len(all))
	}
	s := all[0]
	got := map[attribute.Key]any{}
	for _, a := range s.Attributes {
		got[a.Key] = a.Value.AsInterface()
	}
	want := map[attribute.Key]any{
		"messaging.system.name": "kafka", "messaging.operation.type": "process", "messaging.operation.name": "process",
		"messaging.consumer.group.name": "app", "messaging.destination.name": "in", "messaging.destination.partition.id": "0",
		"messaging.message.body.size": int64(1), "kafka.offset": int64(0), "kafka.message.key": "k",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("attributes (-want +got):\n%s", diff)
	}
	if s.Name != "process in" || s.SpanKind != trace.SpanKindConsumer || len(s.Links) != 1 || s.Links[0].SpanContext.SpanID() != s.Parent.SpanID() {
		t.Errorf("span %q of kind %s with links %v, want the link to the producer's", s.Name, s.SpanKind, s.Links)
	}
}

// A trace that its first service does not sample goes on as it is.
func TestRecordsWithoutASampledContextGetNoSpan(t *testing.T) {
	for _, parent := range []string{"", "nonsense", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"} {
		kept, provider := spans()
		if got := pipe(t, provider, parent); got != parent {
			t.Errorf("traceparent %q comes out as %q", parent, got)
		}
		if n := len(kept.GetSpans()); n != 0 {
			t.Errorf("traceparent %q: %d spans, want none", parent, n)
		}
	}
}

// pipe has the application count one record, and returns the traceparent of the result.
func pipe(t *testing.T, provider trace.TracerProvider, parent string) string {
	t.Helper()
	d := testdriver.New(t, counting(), processor.Config{Trace: otel.Trace(otel.WithTracerProvider(provider), otel.WithPropagator(propagator))})
	r := processor.Record[string, string]{Key: "k", Value: "v", Headers: []processor.Header{{Key: "other"}}}
	if parent != "" {
		r.Headers = append(r.Headers, processor.Header{Key: "traceparent", Value: []byte(parent)})
	}
	d.Pipe(in, r)
	result, ok := d.Read(out)
	if !ok || len(result.Headers) != len(r.Headers) {
		t.Fatalf("the result has headers %v, want the names of %v", result.Headers, r.Headers)
	}
	return otel.Carrier{Headers: &result.Headers}.Get("traceparent")
}

func TestASpanTellsWhatFailed(t *testing.T) {
	errBad := errors.New("bad record")
	top := processor.NewTopology("app")
	kstream.From(top, in).TryForeach(func(processor.Record[string, string]) error { return errBad })
	kept, provider := spans()
	d := testdriver.New(t, top, processor.Config{
		OnProcessError: processor.Skip(),
		Trace:          otel.Trace(otel.WithTracerProvider(provider), otel.WithPropagator(propagator)),
	})
	d.Pipe(in, processor.Record[string, string]{Headers: []processor.Header{
		{Key: "traceparent", Value: []byte("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")},
	}})
	s := kept.GetSpans()[0]
	if s.Status.Code != codes.Error || !strings.Contains(s.Status.Description, errBad.Error()) || len(s.Events) != 1 {
		t.Errorf("status %v and events %v, want the error", s.Status, s.Events)
	}
	if want := attribute.String("error.type", "*errors.errorString"); s.Attributes[len(s.Attributes)-1] != want {
		t.Errorf("attributes %v, want %v at the end", s.Attributes, want)
	}
}
