// SPDX-License-Identifier: Apache-2.0

// Package protobuf encodes keys and values as Protobuf, with schemas in a schema registry.
//
// The Go type is a pointer to a generated message, and nil is a tombstone. The schema is the message's .proto file.
// Each file that it imports is registered under its path, except for the standard files of Google and Confluent, which
// registries have built in. Fields that newer producers have added are kept in the message as unknown fields.
package protobuf

import (
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/protocodec"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/topic"
)

// Topic returns the topic with the given name and Protobuf values. Keys are encoded as in [topic.Of]; with [topic.NoKey] they
// are ignored. For Protobuf keys, add .Keys(protobuf.Serde[K](registry)).
func Topic[K any, V proto.Message](registry *schema.Registry, name string, options ...schema.Option) topic.Topic[K, V] {
	return schemaclient.Topic[K](name, Serde[V](registry, options...), topicdef.Caller())
}

// Serde returns the Protobuf serde of T, for the keys or values of a topic or a store. The subject follows from that topic or
// store. If T or the options are invalid, the Err field of the result has the reason.
func Serde[T proto.Message](registry *schema.Registry, options ...schema.Option) serde.Serde[T] {
	return schemaclient.Serde("protobuf", (*schemaclient.Client)(registry), schemaclient.Gather(options), protocodec.Format[T])
}
