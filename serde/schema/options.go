// SPDX-License-Identifier: Apache-2.0

package schema

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

// An Option configures a serde. By default, the schema is derived from the Go type and registered under the subject
// <topic>-value or <topic>-key.
type Option schemaclient.Option

func option(apply func(*schemaclient.Options)) Option { return Option(schemaclient.NewOption(apply)) }

// A Reference is a schema that another schema refers to. It is registered under its own subject.
type Reference struct {
	// Name is the full name of an Avro type, or the "$ref" of a JSON Schema. Required.
	Name string
	// Subject is the subject of the schema in the registry. Default: Name.
	Subject string
	// Text is the schema. Required.
	Text string
	// References are the schemas that this schema refers to. Default: none.
	References []Reference
}

// Text sets the schema, in Avro or JSON Schema, and the schemas that it refers to.
func Text(text string, references ...Reference) Option {
	return option(func(o *schemaclient.Options) {
		o.Once("schema")
		o.Given = func(t sr.SchemaType) *schemaclient.Doc { return docOf(t, text, references) }
	})
}

func docOf(t sr.SchemaType, text string, references []Reference) *schemaclient.Doc {
	doc := &schemaclient.Doc{Type: t, Text: schemaclient.CleanText(text)}
	for _, r := range references {
		doc.Refs = append(doc.Refs, schemaclient.Ref{Name: r.Name, Subject: cmp.Or(r.Subject, r.Name), Doc: docOf(t, r.Text, r.References)})
	}
	return doc
}

// Name sets the full name of a derived schema, such as "com.example.Order". Default: the name of the Go type.
func Name(full string) Option {
	return option(func(o *schemaclient.Options) {
		o.Once("schema")
		o.Name = full
	})
}

// StoredAs sets the name under which state stores identify the format of the values. If you rename a schema's record
// type, pass its old name to keep the existing stores. Default: the name of the record type without its namespace.
func StoredAs(name string) Option {
	return option(func(o *schemaclient.Options) {
		o.Once("stored name")
		o.StoredAs = name
	})
}

// RawBytes omits Avro's length prefix if the whole schema is "bytes", as Confluent's serializers do. All producers and
// consumers of a topic must agree on it. It changes the format of stored keys, but not of stored values.
func RawBytes() Option { return option(func(o *schemaclient.Options) { o.RawBytes = true }) }

// ByRecord uses the full name of the record as the subject, like Confluent's RecordNameStrategy.
func ByRecord() Option { return strategy(func(_, record, _ string) string { return record }) }

// ByTopicAndRecord uses <topic>-<record> as the subject, like Confluent's TopicRecordNameStrategy.
func ByTopicAndRecord() Option {
	return strategy(func(topic, record, _ string) string { return schemaclient.OfTopic(topic, record) })
}

// Subject uses name as the subject. The name must not include a context: put that into [Config.URL].
func Subject(name string) Option {
	if name == "" || name == "." || name == ".." || strings.HasPrefix(name, ":.") {
		return option(func(o *schemaclient.Options) {
			o.Fail("subject %q: want a name without a context, which belongs in the URL as /contexts/.name", name)
		})
	}
	return strategy(func(_, _, _ string) string { return name })
}

func strategy(s schemaclient.Strategy) Option {
	return option(func(o *schemaclient.Options) {
		o.Once("subject")
		o.Strategy = s
	})
}

// LookUpOnly never registers a schema, like auto.register.schemas=false. The subject must already have a version that encodes
// values in the same way as the program's schema. Comments and defaults may differ.
func LookUpOnly() Option { return mode(schemaclient.LookUp) }

// Latest never registers a schema, and writes with the subject's latest version as of the start of the application, like
// use.latest.version=true. It cannot be used for keys.
func Latest() Option { return mode(schemaclient.Latest) }

func mode(m schemaclient.Mode) Option {
	return option(func(o *schemaclient.Options) {
		o.Once("version to write")
		o.Mode = m
	})
}
