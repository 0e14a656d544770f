// SPDX-License-Identifier: Apache-2.0

// Package jsonschema encodes keys and values as JSON, with a JSON Schema in a schema registry.
//
// Values are encoded as by [serde.JSON]. If the type is an opt.V or a pointer, an absent value is a tombstone. Pass the
// schema with [schema.Text], or let it be derived from the Go type. A derived schema has no required properties and
// allows no additional ones, so adding a field is backward compatible.
//
// A value is validated before it is written, unless the schema is the derived one. A value that is read is not
// validated: it only has to fit the Go type.
package jsonschema

import (
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/jsonschemacodec"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/topic"
)

// Topic returns the topic with the given name and JSON values. Keys are encoded as in [topic.Of]; with [topic.NoKey] they
// are ignored. For JSON keys, add .Keys(jsonschema.Serde[K](registry)).
func Topic[K, V any](registry *schema.Registry, name string, options ...schema.Option) topic.Topic[K, V] {
	return schemaclient.Topic[K](name, Serde[V](registry, options...), topicdef.Caller())
}

// Serde returns the JSON serde of T, for the keys or values of a topic or a store. The subject follows from that topic or
// store. If T or the options are invalid, the Err field of the result has the reason.
func Serde[T any](registry *schema.Registry, options ...schema.Option) serde.Serde[T] {
	return schemaclient.Serde("json", (*schemaclient.Client)(registry), schemaclient.Gather(options), jsonschemacodec.Format[T])
}
