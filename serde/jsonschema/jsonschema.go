// SPDX-License-Identifier: Apache-2.0

// Package jsonschema reads and writes JSON with a JSON Schema in a schema registry.
//
// Values are those of [serde.JSON]. With an opt.V or a pointer as the type, an absent value is a tombstone. The schema
// is given with [schema.Text], or derived from the Go type. A derived schema requires no property and allows no others,
// so that adding a field is backward compatible.
//
// A value is validated before it is written, unless its schema is the derived one. Values that are read only have to
// fit the Go type.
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
