// SPDX-License-Identifier: Apache-2.0

// Package avro reads and writes Avro through a schema registry.
//
// The schema is given with [schema.Text], or derived from the Go type and its tags:
//
//	type Order struct {
//		ID       string    `avro:"id"`
//		Placed   time.Time `avro:"placed"`                // timestamp-micros, or the unit that the subject has
//		Total    big.Rat   `avro:"total,decimal(12,2)"`
//		Note     *string   `avro:"note"`                  // may be null
//		Currency string    `avro:"currency,default=EUR"`  // older writers lack it
//	}
//
// Package [github.com/twmb/avro] lists all tags and types. Data of other schemas is resolved into the type by the rules
// of Avro. With opt.V[Order] or *Order as the type, an absent value is a tombstone.
package avro

import (
	"fmt"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/topic"
)

// Topic returns the topic of that name with values in Avro. Its keys are those of [topic.Of], or any with
// [topic.NoKey]. For keys in Avro, add .Keys(avro.Serde[K](registry)).
func Topic[K, V any](registry *schema.Registry, name string, options ...schema.Option) topic.Topic[K, V] {
	return topic.At[K, V](schemabinding.Place{Topic: name}).Values(Serde[V](registry, options...))
}

// Serde returns the serde of T for the keys or values of a topic or a store, from which it learns its subject. If T
// or the options are wrong, its Err says why.
func Serde[T any](registry *schema.Registry, options ...schema.Option) serde.Serde[T] {
	return schemaclient.Serde("avro", (*schemaclient.Client)(registry), schemaclient.Gather(options), format[T])
}

func format[T any](o *schemaclient.Options) (f schemaclient.Format[T], err error) {
	if o.Given != nil {
		f.Own = o.Given(sr.TypeAvro)
	} else if f.Own, err = derive[T](o.Name); err != nil {
		return f, err
	}
	own, err := parse(f.Own)
	if err != nil {
		return f, err
	}
	root := own.Root()
	flat, err := root.Schema()
	if err != nil {
		return f, err
	}
	c := newCodec[T](own)
	tagged, err := checkFields(root, c.present)
	f = schemaclient.Format[T]{
		Record: fullName(root), Own: f.Own, Flat: &schemaclient.Doc{Text: flat.String()},
		IsNull: nullable.IsNull[T](), KeyErr: checkKey(root), Reader: c.reader, Writer: c.writer, Shape: shape, Stored: stored(root),
	}
	if o.Given == nil {
		c.open = openTimes(root, tagged)
	}
	if len(c.open) > 0 {
		f.Like = c.like
	}
	return f, err
}

func parse(doc *schemaclient.Doc) (*avro.Schema, error) {
	var named avro.SchemaCache
	for _, r := range doc.Imports() {
		if _, err := named.Parse(r.Text); err != nil {
			return nil, fmt.Errorf("reference %q: %w", r.Name, err)
		}
	}
	return named.Parse(doc.Text)
}
