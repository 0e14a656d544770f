// SPDX-License-Identifier: Apache-2.0

// Package avro encodes keys and values as Avro, with schemas in a schema registry.
//
// Pass the schema with [schema.Text], or let it be derived from the Go type and its tags:
//
//	type Order struct {
//		ID       string    `avro:"id"`
//		Placed   time.Time `avro:"placed"`                // timestamp-micros, or the unit in the subject's schema
//		Total    big.Rat   `avro:"total,decimal(12,2)"`
//		Note     *string   `avro:"note"`                  // nullable
//		Currency string    `avro:"currency,default=EUR"`  // missing in records of older producers
//	}
//
// Package [github.com/twmb/avro] lists all tags and types. Records with other schemas are converted to the type by
// Avro's schema resolution. If the type is opt.V[Order] or *Order, an absent value is a tombstone.
package avro

import (
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/avrocodec"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/topic"
)

// Topic returns the topic with the given name and Avro values. Keys are encoded as in [topic.Of]; with [topic.NoKey] they
// are ignored. For Avro keys, add .Keys(avro.Serde[K](registry)).
func Topic[K, V any](registry *schema.Registry, name string, options ...schema.Option) topic.Topic[K, V] {
	return schemaclient.Topic[K](name, Serde[V](registry, options...), topicdef.Caller())
}

// Serde returns the Avro serde of T, for the keys or values of a topic or a store. The subject follows from that topic or
// store. If T or the options are invalid, the Err field of the result has the reason.
func Serde[T any](registry *schema.Registry, options ...schema.Option) serde.Serde[T] {
	return schemaclient.Serde("avro", (*schemaclient.Client)(registry), schemaclient.Gather(options), avrocodec.Format[T])
}
