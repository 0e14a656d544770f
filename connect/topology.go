// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

// Source fills a topic from an external system while the topology runs. The connector's keys and values, JSON or text,
// are encoded with the topic's serdes.
//
//	connect.Source(t, Orders, file.Source{Path: "orders/*.csv", Follow: true})
//
// The application's instances share the connector's tasks. The connector is named <application>-<topic>-source and has
// the application's processing guarantee. The test driver does not run connectors.
func Source[K, V any](t *processor.Topology, to topic.Topic[K, V], from SourceConnector, settings ...Setting) {
	plan.GraphOf(t).Schemas.Add(schemabinding.Writes, topicdef.Erase(to).Keys.Link(), topicdef.Erase(to).Values.Link())
	attach(t, KindSource, from, to.Err(), settings, serdes{to.Name(), textOf(to.KeySerde()), textOf(to.ValueSerde())})
}

// Sink writes the records of a topic to an external system while the topology runs. The connector receives strings and
// bytes unchanged, and other types as JSON.
//
//	connect.Sink(t, Totals, sqldb.Sink{URL: os.Getenv("DATABASE_URL")})
//
// The connector is named <application>-<topic>-sink. See [Source].
func Sink[K, V any](t *processor.Topology, from topic.Topic[K, V], to SinkConnector, settings ...Setting) {
	plan.GraphOf(t).Schemas.Add(schemabinding.Reads, topicdef.Erase(from).Keys.Link(), topicdef.Erase(from).Values.Link())
	attach(t, KindSink, to, from.Err(), settings, serdes{from.Name(), textOf(from.KeySerde()), textOf(from.ValueSerde())})
}

// A Setting is an option of a connector in a topology.
type Setting struct{ option, text string }

// With sets an option by its name, such as "name", "tasks.max" or "errors.deadletterqueue.topic.name".
func With(option, text string) Setting { return Setting{option, text} }

func attach(t *processor.Topology, kind Kind, connector any, wrong error, settings []Setting, format serdes) {
	g, site := plan.GraphOf(t), plan.Site()
	if connector == nil {
		wrong = errors.Join(wrong, errors.New("the connector is nil"))
	}
	if wrong != nil {
		g.Fail(site, "%w", wrong)
		return
	}
	class, _, _ := strings.Cut(strings.TrimPrefix(fmt.Sprintf("%T", connector), "*"), ".")
	plugins := Plugins{{Name: class, Value: connector}, {Name: "serdes", Value: format}}
	config := map[string]string{
		"name": g.App + "-" + format.topic + "-" + string(kind), "connector.class": class, "key.converter": "serdes", "value.converter": "serdes",
	}
	if kind == KindSink {
		config["topics"] = format.topic
	} else {
		config["topic"] = format.topic
	}
	for _, s := range settings {
		config[s.option] = s.text
	}
	if g.Connectors == nil {
		g.Connectors = &attached{group: g.App + "-connect", metrics: newMetrics(g.App + "-connect")}
	}
	all, d := g.Connectors.(*attached), define(plugins, config["name"], config)
	switch {
	case d.err != nil:
		g.Fail(site, "%w", d.err)
	case slices.ContainsFunc(all.fixed, func(other *definition) bool { return other.name == d.name }):
		g.Fail(site, `a connector %s already exists: name one of them with connect.With("name", ...)`, d.name)
	default:
		all.fixed = append(all.fixed, d)
	}
}

// attached holds the connectors of a topology. Package processor runs them alongside the application.
type attached struct {
	*metrics
	group string
	fixed []*definition
}

// CreateTopics creates the topics of the sources, which the application must find when it starts.
func (a *attached) CreateTopics(ctx context.Context, cluster kafkaio.Cluster) error {
	for _, d := range a.fixed {
		c, err := d.build()
		if err == nil && c.Source != nil {
			_, err = ensure(ctx, cluster, c.source.newTopic(c.Topic), slog.New(slog.DiscardHandler))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Run runs a worker until ctx ends.
func (a *attached) Run(ctx context.Context, cluster kafkaio.Config, instance string, atLeastOnce bool, log *slog.Logger) error {
	if instance == "" {
		instance = rand.Text()
	}
	w, err := start(ctx, Config{Group: a.group, ID: instance, AtLeastOnce: atLeastOnce, Logger: log}, cluster, a.fixed)
	if err != nil {
		return err
	}
	a.worker.Store(w)
	defer a.worker.CompareAndSwap(w, nil) // the topology may be started again
	select {
	case <-ctx.Done():
	case <-w.Done():
	}
	return w.Close()
}

// running waits until Run has started its worker.
func (a *attached) running(ctx context.Context) (*Worker, error) {
	for {
		if w := a.worker.Load(); w != nil {
			return w, nil
		}
		if err := backoff.Sleep(ctx, 10*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// AwaitSources waits until the sources that are no [Follower] are exhausted, and their records are readable.
func (a *attached) AwaitSources(ctx context.Context) error {
	var followers, awaited, topics []string
	for _, d := range a.fixed {
		c, err := d.build()
		if err != nil {
			return err
		}
		if f, ok := c.Source.(Follower); ok && f.Follows() {
			followers = append(followers, d.name)
		} else if c.Source != nil {
			awaited, topics = append(awaited, d.name), append(topics, c.Topic)
		}
	}
	if len(awaited) == 0 {
		return nil
	}
	w, err := a.running(ctx)
	if err != nil {
		return err
	}
	w.log.Info("waiting until the sources are exhausted", "connectors", awaited)
	if err := w.awaitSources(ctx, followers); err != nil {
		return err
	}
	return w.awaitMarkers(ctx, topics)
}

// FlushSinks waits until the sinks have written the records that their topics hold now.
func (a *attached) FlushSinks(ctx context.Context) error {
	if !slices.ContainsFunc(a.fixed, func(d *definition) bool { return d.plugin.Kind() == KindSink }) {
		return nil
	}
	w, err := a.running(ctx)
	if err != nil {
		return err
	}
	return w.flushSinks(ctx)
}

// serdes is the [Converter] of a typed topic.
type serdes struct {
	topic        string
	keys, values serdecore.Text // zero: the bytes pass through unchanged
}

func textOf[T any](s serde.Serde[T]) serdecore.Text {
	if slices.Contains([]string{"string", "bytes", "none"}, s.Name) || strings.HasPrefix(s.Name, "json(") {
		return serdecore.Text{}
	}
	return serdeconv.Text(s)
}

// Decoder implements [Converter].
func (s serdes) Decoder(_ context.Context, key bool) (Step, error) {
	return s.step(key, func(t serdecore.Text, data []byte) ([]byte, error) { return t.ToJSON(data) }), nil
}

// Encoder implements [Converter].
func (s serdes) Encoder(_ context.Context, key bool) (Step, error) {
	return s.step(key, func(t serdecore.Text, data []byte) ([]byte, error) { return t.FromText(string(data)) }), nil
}

func (s serdes) step(key bool, convert func(serdecore.Text, []byte) ([]byte, error)) Step {
	text := s.values
	if key {
		text = s.keys
	}
	if !text.Valid() {
		return nil
	}
	return func(r *Record) (keep bool, err error) {
		data := &r.Value
		if key {
			data = &r.Key
		}
		if *data != nil {
			*data, err = convert(text, *data)
		}
		if errors.Is(err, schemabinding.ErrUnavailable) {
			err = fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		return true, err
	}
}
