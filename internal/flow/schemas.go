// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"github.com/millrace/millrace/internal/form"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/remote"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// Sources and sinks whose serdes have a schema registry are wrapped here, so that others pay nothing per record.

// readsSchemas completes the stream of a source. Later steps inherit the application's own form of the serdes, which
// never registers under the subjects of the topic.
func readsSchemas[K, V any](s Stream[K, V]) Stream[K, V] {
	n, uses := s.Node, s.T.Graph().Schemas
	n.KeySchema, n.ValueSchema = serde.LinkOf(s.Keys), serde.LinkOf(s.Values)
	if !n.HasSchemas() || n.Internal {
		return s
	}
	uses.Add(remote.Reads, n.KeySchema, n.ValueSchema)
	s.Keys, s.Values = serde.At(s.Keys, remote.Place{App: uses.App, Key: true}), serde.At(s.Values, remote.Place{App: uses.App})
	n.KeySchema, n.Keys = serde.LinkOf(s.Keys), textOf(s.Keys)
	readSchemaHeaders(n)
	return s
}

// readSchemaHeaders has a source put the headers that name schemas before the payloads.
func readSchemaHeaders(n *plan.Node) {
	build := n.Input
	n.Input = func(env plan.Env, outs []any) (plan.Input, error) {
		in, err := build(env, outs)
		j, decode, take := &joiner{node: n}, in.Decode, in.Take
		in.Decode = func(r *plan.Raw, before plan.PartitionTime) (int64, error) { return decode(j.join(r), before) }
		// The source would copy the headers of the joined record, but processors also see those of the fetched one.
		in.BorrowsHeaders = in.BorrowsHeaders && n.HeadersBorrowed()
		if take != nil {
			in.Take = func(r *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
				return take(j.join(r), partitionTime, streamTime)
			}
		}
		return in, err
	}
}

// A joiner has the buffers for one record whose schemas are named in headers.
type joiner struct {
	node       *plan.Node
	raw        plan.Raw
	key, value []byte
}

func (j *joiner) join(r *plan.Raw) *plan.Raw {
	if len(r.Headers) == 0 {
		return r
	}
	j.raw = *r
	key, value := j.node.SchemaHeaders(r)
	if key != nil {
		j.key = append(append(j.key[:0], key...), r.Key...)
		j.raw.Key = j.key
	}
	if value != nil {
		j.value = append(append(j.value[:0], value...), r.Value...)
		j.raw.Value = j.value
	}
	return &j.raw
}

// writesSchemas notes the links of a sink.
func writesSchemas(t *processor.Topology, n *plan.Node, role remote.Role, keys, values remote.Link) {
	n.KeySchema, n.ValueSchema = keys, values
	if !n.Internal {
		t.Graph().Schemas.Add(role, keys, values)
	}
}

// withoutSchemaHeaders removes the headers that name the schemas of what n decodes or encodes. Readers trust such a
// header more than the id in the payload.
func withoutSchemaHeaders[K, V any](n *plan.Node, next Next[K, V]) Next[K, V] {
	if !n.HasSchemas() {
		return next
	}
	return func(r processor.Record[K, V]) error {
		if n.KeySchema != nil {
			r.Headers = plan.Headers(r.Headers).Without(remote.KeyHeader)
		}
		if n.ValueSchema != nil {
			r.Headers = plan.Headers(r.Headers).Without(remote.ValueHeader)
		}
		return next(r)
	}
}

// bySubject is the entry of a dynamic sink that encodes each record under the subjects of its topic.
func bySubject[K, V any](env plan.Env, n *plan.Node, keys serde.Serde[K], values serde.Serde[V], choose func(processor.Record[K, V]) string, way func(topic string) (plan.Output, error)) Next[K, V] {
	entries, here := map[string]Next[K, V]{}, PlaceOf(env, n)
	return func(r processor.Record[K, V]) error {
		here.Enter()
		name := choose(r)
		entry := entries[name]
		if entry == nil {
			out, err := way(name)
			if err != nil {
				_, err = env.Failed(n, plan.Producing, 0, err)
				return err
			}
			entry = output[K, V](env, n, serde.At(keys, remote.Place{Topic: name, Key: true}), serde.At(values, remote.Place{Topic: name}), out, nil)
			entries[name] = entry
		}
		return entry(r)
	}
}

// kept returns s for stores and internal topics.
func kept[T any](t *processor.Topology, s serde.Serde[T], key bool) serde.Serde[T] {
	if s.Err == nil {
		s = serde.Kept(s, t.Graph().Schemas, key)
		Check(t, s.Err)
	}
	return s
}

// TopicSerdes is KeySerde and ValueSerde for records that leave the application.
func TopicSerdes[K, V any](s Stream[K, V], what string) (serde.Serde[K], serde.Serde[V]) {
	Check(s.T, form.CheckKeys(s.Keys.Name))
	keys, values := find(s.T, s.Keys, serde.ForKey[K], what+": key"), serde.Plain(find(s.T, s.Values, serde.For[V], what+": value"))
	if s.Values.Err == nil { // else it is reported already
		Check(s.T, values.Err)
	}
	return keys, values
}
