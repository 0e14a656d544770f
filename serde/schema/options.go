// SPDX-License-Identifier: Apache-2.0

package schema

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// An Option changes a serde. Without options, the schema is derived from the Go type and registered under the subject
// <topic>-value or <topic>-key.
type Option func(*schemaclient.Options)

// A Reference is a schema with a subject of its own, which another schema uses.
type Reference struct {
	Name       string // the full name of an Avro type, or the "$ref" of a JSON Schema
	Subject    string // default: Name
	Text       string
	References []Reference
}

// Text gives the schema, in Avro or JSON Schema, and those that it refers to.
func Text(text string, references ...Reference) Option {
	return func(o *schemaclient.Options) {
		o.Once("schema")
		o.Given = func(t sr.SchemaType) *schemaclient.Doc { return docOf(t, text, references) }
	}
}

func docOf(t sr.SchemaType, text string, references []Reference) *schemaclient.Doc {
	doc := &schemaclient.Doc{Type: t, Text: schemaclient.CleanText(text)}
	for _, r := range references {
		doc.Refs = append(doc.Refs, schemaclient.Ref{Name: r.Name, Subject: cmp.Or(r.Subject, r.Name), Doc: docOf(t, r.Text, r.References)})
	}
	return doc
}

// Name gives a derived schema its full name, such as "com.example.Order". The default is the name of the Go type.
func Name(full string) Option {
	return func(o *schemaclient.Options) {
		o.Once("schema")
		o.Name = full
	}
}

// StoredAs sets the name by which stores know the values. The default is the record's name without its namespace.
// After a record was renamed, StoredAs with the old name keeps the stores.
func StoredAs(name string) Option {
	return func(o *schemaclient.Options) {
		o.Once("stored name")
		o.StoredAs = name
	}
}

// RawBytes leaves out the length that Avro puts before bytes if the whole schema is "bytes", as Confluent's serializers
// do. All writers and readers of a topic must agree on it. Stored values don't depend on it; stored keys do.
func RawBytes() Option { return func(o *schemaclient.Options) { o.RawBytes = true } }

// ByRecord takes the full name of the record as the subject, as Confluent's RecordNameStrategy does.
func ByRecord() Option { return strategy(func(_, record, _ string) string { return record }) }

// ByTopicAndRecord takes <topic>-<record> as the subject, as Confluent's TopicRecordNameStrategy does.
func ByTopicAndRecord() Option {
	return strategy(func(topic, record, _ string) string { return schemaclient.OfTopic(topic, record) })
}

// Subject names the subject.
func Subject(name string) Option {
	if name == "" || name == "." || name == ".." || strings.HasPrefix(name, ":.") {
		return func(o *schemaclient.Options) {
			o.Fail("subject %q: want a name without a context, which belongs in the URL as /contexts/.name", name)
		}
	}
	return strategy(func(_, _, _ string) string { return name })
}

func strategy(s schemaclient.Strategy) Option {
	return func(o *schemaclient.Options) {
		o.Once("subject")
		o.Strategy = s
	}
}

// LookUpOnly registers nothing, like auto.register.schemas=false. The subject must have a version that encodes values
// as the program's schema does; comments and defaults may differ.
func LookUpOnly() Option { return mode(schemaclient.LookUp) }

// Latest registers nothing and writes the version that is the subject's latest at the start, like
// use.latest.version=true. It is not for keys.
func Latest() Option { return mode(schemaclient.Latest) }

func mode(m schemaclient.Mode) Option {
	return func(o *schemaclient.Options) {
		o.Once("version to write")
		o.Mode = m
	}
}
