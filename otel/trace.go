// SPDX-License-Identifier: Apache-2.0

// Package otel continues OpenTelemetry traces through a Millrace application. A record that carries a sampled trace
// context gets a span in each task that processes the record. The output records carry the context of that span, so a
// downstream consumer's span becomes its child. To enable tracing, set the Trace field of the application's config:
//
//	cfg.Trace = otel.Trace()
//
// The spans follow OpenTelemetry's messaging conventions: the name is "process" followed by the topic, and the kind is
// consumer. Records without a sampled context get no span and keep their headers.
package otel

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"unicode"
	"unicode/utf8"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/processor"
)

// An Option is an option of [Trace].
type Option interface{ apply(*tracing) }

type optionFunc func(*tracing)

func (f optionFunc) apply(t *tracing) { f(t) }

// WithTracerProvider sets the provider that creates the spans. Default: OpenTelemetry's global provider.
func WithTracerProvider(p trace.TracerProvider) Option {
	return optionFunc(func(t *tracing) { t.provider = p })
}

// WithPropagator sets how a trace context is stored in headers. Default: OpenTelemetry's global propagator, which
// handles no headers until the program sets it. [propagation.TraceContext] reads and writes traceparent and tracestate.
func WithPropagator(p propagation.TextMapPropagator) Option {
	return optionFunc(func(t *tracing) { t.propagator = p })
}

// Trace returns the value for [processor.Config.Trace].
func Trace(options ...Option) processor.Trace {
	t := &tracing{provider: otel.GetTracerProvider(), propagator: otel.GetTextMapPropagator()}
	for _, o := range options {
		o.apply(t)
	}
	t.tracer = t.provider.Tracer("github.com/millrace/millrace/otel", trace.WithSchemaURL(semconv.SchemaURL))
	return t.begin
}

type tracing struct {
	provider   trace.TracerProvider
	propagator propagation.TextMapPropagator
	tracer     trace.Tracer
}

func (t *tracing) begin(r processor.Taken) ([]processor.Header, func(error)) {
	if len(r.Headers) == 0 {
		return r.Headers, nil
	}
	headers := r.Headers
	ctx := t.propagator.Extract(context.Background(), Carrier{&headers})
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return r.Headers, nil
	}
	ctx, span := t.tracer.Start(ctx, "process "+r.Topic, trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithLinks(trace.LinkFromContext(ctx)), trace.WithAttributes(attributes(r)...))
	t.propagator.Inject(ctx, Carrier{&headers})
	return headers, func(err error) { end(span, err) }
}

func attributes(r processor.Taken) []attribute.KeyValue {
	list := []attribute.KeyValue{
		semconv.MessagingSystemNameKafka,
		semconv.MessagingOperationTypeProcess,
		semconv.MessagingOperationName("process"),
		semconv.MessagingConsumerGroupName(r.Application),
		semconv.MessagingDestinationName(r.Topic),
		semconv.MessagingDestinationPartitionID(strconv.Itoa(int(r.Partition))),
		semconv.KafkaOffset(int(r.Offset)),
	}
	// Record the key only if it is text.
	if r.Key != nil && utf8.Valid(r.Key) && !bytes.ContainsFunc(r.Key, unicode.IsControl) {
		list = append(list, semconv.KafkaMessageKey(string(r.Key)))
	}
	if r.Value == nil {
		return append(list, semconv.KafkaMessageTombstone(true))
	}
	return append(list, semconv.MessagingMessageBodySize(len(r.Value)))
}

func end(span trace.Span, err error) {
	if err != nil {
		cause := err
		if e, ok := errors.AsType[*processor.RecordError](err); ok {
			cause = e.Err
		}
		span.RecordError(err)
		span.SetAttributes(semconv.ErrorType(cause))
		span.SetStatus(codes.Error, err.Error())
	}
	span.End()
}
