// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// This file wraps the sources and sinks whose serdes use a schema registry, so that the others pay nothing per record.

// readsSchemas sets up the stream of a source that may use a schema registry. It replaces the stream's serdes with
// copies that are bound to the application's stores and internal topics. Downstream operators inherit these copies, so
// they never register a schema under the source topic's subjects.
func (s Stream) readsSchemas() Stream {
	n, uses := s.Node, plan.GraphOf(s.T).Schemas
	n.KeySchema, n.ValueSchema = s.Keys.Link(), s.Values.Link()
	if !n.HasSchemas() || n.Internal {
		return s
	}
	uses.Add(schemabinding.Reads, n.KeySchema, n.ValueSchema)
	s.Keys, s.Values = s.Keys.At(schemabinding.Place{App: uses.App, Key: true}), s.Values.At(schemabinding.Place{App: uses.App})
	n.KeySchema, n.Keys = s.Keys.Link(), textOf(s.Keys)
	readSchemaHeaders(n)
	return s
}

// readSchemaHeaders makes a source prepend any schema ids from the headers to the key and value before decoding.
func readSchemaHeaders(n *plan.Node) {
	build := n.Input
	n.Input = func(env plan.Env, outs []any) (plan.Input, error) {
		in, err := build(env, outs)
		j, decode, take := &schemaPrefixer{node: n}, in.Decode, in.Take
		in.Decode = func(r *plan.Raw, before plan.PartitionTime) (int64, error) { return decode(j.prefix(r), before) }
		// The source receives j.raw, a copy of the fetched record, so it can protect only that copy's headers from
		// reuse. Processors also see the headers of the fetched record itself. The memory of those headers may
		// therefore be reused (BorrowsHeaders) only if no downstream operator retains headers.
		in.BorrowsHeaders = in.BorrowsHeaders && n.HeadersBorrowed()
		if take != nil {
			in.Take = func(r *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
				return take(j.prefix(r), partitionTime, streamTime)
			}
		}
		return in, err
	}
}

// A schemaPrefixer holds the buffers for one record whose schema ids are in headers.
type schemaPrefixer struct {
	node       *plan.Node
	raw        plan.Raw
	key, value []byte
}

func (j *schemaPrefixer) prefix(r *plan.Raw) *plan.Raw {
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

// writesSchemas records the schemas that a sink writes.
func writesSchemas(t *processor.Topology, n *plan.Node, role schemabinding.Role, keys, values schemabinding.Link) {
	n.KeySchema, n.ValueSchema = keys, values
	if !n.Internal {
		plan.GraphOf(t).Schemas.Add(role, keys, values)
	}
}

// withoutSchemaHeaders removes the schema-id header of the key or the value, if n has a schema for that part. A stale
// header would mislead consumers, which trust it more than the id in the payload.
func withoutSchemaHeaders(n *plan.Node, next Entry) Entry {
	if !n.HasSchemas() {
		return next
	}
	return func(r Record) error {
		if n.KeySchema != nil {
			r.Headers = plan.Headers(r.Headers).Without(schemabinding.KeyHeader)
		}
		if n.ValueSchema != nil {
			r.Headers = plan.Headers(r.Headers).Without(schemabinding.ValueHeader)
		}
		return next(r)
	}
}

// bySubject returns the entry of a sink that chooses a topic per record, and uses that topic's registry subjects.
func bySubject(env plan.Env, n *plan.Node, keys, values serdecore.Untyped, choose func(Record) string, outputOf func(topic string) (plan.Output, error)) Entry {
	entries, here := map[string]Entry{}, PlaceOf(env, n)
	return func(r Record) error {
		here.Enter()
		name := choose(r)
		entry := entries[name]
		if entry == nil {
			out, err := outputOf(name)
			if err != nil {
				_, err = env.Failed(n, plan.Producing, 0, err)
				return err
			}
			entry = output(env, n, keys.At(schemabinding.Place{Topic: name, Key: true}), values.At(schemabinding.Place{Topic: name}), out, nil)
			entries[name] = entry
		}
		return entry(r)
	}
}
