// SPDX-License-Identifier: Apache-2.0

package convert_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/schema"
)

func TestAnIDIsLookedUpInTheContextOfTheTopicsSubject(t *testing.T) {
	s := newSite(t)
	for context, field := range map[string]string{"": "age", ":.team:": "amount"} {
		s.register(t, context+"part", sr.Schema{Schema: `{"type":"record","name":"Part","fields":[{"name":"` + field + `","type":"long"}]}`})
		s.register(t, context+field+"-value", sr.Schema{
			Schema:     `{"type":"record","name":"Whole","fields":[{"name":"` + field + `","type":"Part"}]}`,
			References: []sr.SchemaReference{{Name: "Part", Subject: "part", Version: 1}},
		})
	}
	data, p := []byte{0, 0, 0, 0, 2, 14}, s.pipe(t, "Avro")
	for topic, want := range map[string]string{"age": `{"age":{"age":7}}`, "amount": `{"amount":{"amount":7}}`, "other": `{"age":{"age":7}}`} {
		if got, err := run(p.decode, connect.Record{Topic: topic, Value: data}); err != nil || string(got.Value) != want {
			t.Errorf("a sink of %s got %s, %v, want %s", topic, got.Value, err, want)
		}
	}
	type Part struct {
		Amount int64 `avro:"amount"`
	}
	type Whole struct {
		Amount Part `avro:"amount"`
	}
	if got, err := avro.Topic[string, Whole](schema.NewRegistry(schema.Config{URL: s.url}), "amount").ValueSerde().Decode(data); err != nil || got.Amount.Amount != 7 {
		t.Errorf("a program got %v, %v", got, err)
	}
}

func TestTheAvroSchemaBytesHasALengthUnlessItIsRaw(t *testing.T) {
	const raw, withLength = "\x00\x00\x00\x00\x01\x02Z", "\x00\x00\x00\x00\x01\x04\x02Z"
	s := newSite(t)
	registry := schema.NewRegistry(schema.Config{URL: s.url})
	plain, java := avro.Serde[[]byte](registry, schema.Text(`"bytes"`)), avro.Serde[[]byte](registry, schema.Text(`"bytes"`), schema.RawBytes())
	value, key := schemabinding.Place{Topic: "t"}, schemabinding.Place{Topic: "t", Key: true}
	for _, c := range []struct {
		serde serde.Serde[[]byte]
		want  string
	}{
		{placed(plain, value), withLength},
		{placed(plain, key), withLength},
		{placed(java, value), raw},
		{placed(java, key), raw},
		{placed(java, schemabinding.Place{Topic: "t", App: "app"}), withLength},
	} {
		if got, err := c.serde.Encode([]byte("\x02Z")); err != nil || string(got) != c.want {
			t.Errorf("Encode = %q, %v, want %q", got, err, c.want)
		}
		if got, err := c.serde.Decode([]byte(c.want)); err != nil || string(got) != "\x02Z" {
			t.Errorf("Decode(%q) = %q, %v", c.want, got, err)
		}
	}
	if placed(plain, key).Name == placed(java, key).Name {
		t.Error("stores can't tell raw keys from others")
	}
	if _, err := placed(plain, key).Decode([]byte("\x00\x00\x00\x00\x01hello")); err == nil || !strings.Contains(err.Error(), "RawBytes") {
		t.Errorf("raw bytes give the error %v, want the option's name", err)
	}
	for option, want := range map[string]string{"false": withLength, "true": raw} {
		if got := s.pipe(t, "Avro", "raw.bytes", option).arrives(t, connect.Record{Topic: "t", Value: []byte(`"Alo="`)}); string(got.Value) != want {
			t.Errorf("with raw.bytes=%s a source wrote %q, want %q", option, got.Value, want)
		}
	}
}

func placed[T any](s serde.Serde[T], p schemabinding.Place) serde.Serde[T] {
	return serdeconv.Restore[T](serdeconv.Erase(s).At(p))
}
