// SPDX-License-Identifier: Apache-2.0

package schema_test

import (
	"encoding/json"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	bare "github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/text/encoding/unicode"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/jsonschema"
	"github.com/millrace/millrace/serde/protobuf"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/test/schema/shop"
	"github.com/millrace/millrace/topic"
)

type Sale struct {
	ID     uuid.UUID `avro:"id"`
	Placed time.Time `avro:"placed"`
	Total  big.Rat   `avro:"total,decimal(12,2)"`
	Tags   []string  `avro:"tags"`
	Next   *Sale     `avro:"next"`
}

var sale = Sale{uuid.UUID{1}, time.UnixMilli(1500).UTC(), *big.NewRat(-1234, 100), []string{"ä"}, nil}

func asJSON[T any](v T) string { return string(must(json.Marshal(&v))) }

func roundTrip[T any](t *testing.T, s serde.Serde[T], v T) {
	t.Helper()
	s = topic.Of[string, T]("t").Values(s).ValueSerde()
	equal(t, asJSON(must(s.Decode(must(s.Encode(v))))), asJSON(v))
	var none T
	equal(t, must(s.Encode(none)), nil)
	equal(t, s.IsNull(must(s.Decode(nil))), true)
}

func TestValuesAndTombstonesSurvive(t *testing.T) {
	r, chain := schema.Memory(), sale
	chain.Next = &sale
	roundTrip(t, avro.Serde[*Sale](r, schema.Name("com.shop.Purchase")), &chain)
	roundTrip(t, avro.Serde[opt.V[Order]](r), opt.Some(Order{7}))
	roundTrip(t, opt.Serde(avro.Serde[Order](r)), opt.Some(Order{7}))
	roundTrip(t, jsonschema.Serde[*Sale](r), &chain)
	roundTrip(t, jsonschema.Serde[opt.V[Order]](r), opt.Some(Order{7}))
	roundTrip(t, protobuf.Serde[*shop.Money](r), &shop.Money{})
	for _, text := range []string{"\uFEFF" + v1 + "\r\n", must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(v1))} {
		roundTrip(t, avro.Serde[opt.V[Order]](r, schema.Text(text)), opt.Some(Order{7}))
	}
}

func TestValuesFitTheirDerivedJSONSchema(t *testing.T) {
	w, chain := newWorld(t), sale
	chain.Next = &Sale{}
	roundTrip(t, jsonschema.Serde[*Sale](w.registry), &chain)
	roundTrip(t, jsonschema.Serde[*Sale](w.registry, schema.Latest()), &chain) // this one validates
}

func TestLogicalTypesAreShown(t *testing.T) {
	s := avro.Serde[Sale](schema.Memory(), schema.ByRecord())
	equal(t, string(must(serdeconv.Text(s).ToJSON(must(s.Encode(sale))))),
		`{"ID":"01000000-0000-0000-0000-000000000000","Placed":"1970-01-01T00:00:01.5Z","Total":"-12.34","Tags":["ä"],"Next":null}`)
}

func TestAUnionReadsSeveralTypesOfRecords(t *testing.T) {
	type Refund struct{ Why string }
	r := schema.Memory()
	either := avro.Serde[any](r, schema.Text("["+v1+`,{"type":"record","name":"Refund","fields":[{"name":"Why","type":"string"}]}]`))
	equal[any](t, must(either.Decode(must(avro.Serde[Order](r, schema.ByRecord()).Encode(Order{1})))), row{"n": int64(1)})
	equal[any](t, must(either.Decode(must(avro.Serde[Refund](r, schema.ByRecord()).Encode(Refund{"late"})))), row{"Why": "late"})
}

func TestLatestKeepsLogicalTypesAndUnions(t *testing.T) {
	w, chain := newWorld(t), sale
	chain.Next = &sale
	w.register("t-value", sr.TypeAvro, strings.Replace(bare.MustSchemaFor[Sale]().String(), `"fields":[`, `"fields":[{"name":"x","type":"int","default":1},`, 1))
	roundTrip(t, avro.Serde[*Sale](w.registry, schema.Latest()), &chain)
}

func TestMistakesAreNamed(t *testing.T) {
	r := schema.Memory()
	type optional struct{ Note opt.V[string] }
	type millis struct {
		Placed *time.Time `avro:"placed,timestamp-millis"`
	}
	written := must(avro.Serde[*Sale](r, schema.ByRecord()).Encode(&sale))
	changed := avro.Serde[Order](r)
	changed.Decode = func([]byte) (Order, error) { return Order{}, nil }
	orders := topic.Of[Order, Order]("t")
	for want, err := range map[string]error{
		`avro:"must"`:            avro.Serde[Order](r, schema.Text(broken)).Err,
		`lacks the field "n"`:    avro.Serde[Order](r, schema.Text(`{"type":"record","name":"O","fields":[]}`)).Err,
		"must be a pointer":      avro.Serde[optional](r).Err,
		"needs a registry":       avro.Serde[Order](nil).Err,
		"two options":            avro.Serde[Order](r, schema.Latest(), schema.LookUpOnly()).Err,
		"apply to Protobuf":      protobuf.Serde[*shop.Money](r, schema.Name("x")).Err,
		`property "n"`:           jsonschema.Serde[Order](r, schema.Text(`{"properties":{"n":{"type":"string"}}}`)).Err,
		"among the references":   jsonschema.Serde[Order](r, schema.Text(`{"$ref":"other.json"}`)).Err,
		"not for keys":           orders.Keys(avro.Serde[Order](r, schema.Latest())).Err(),
		"serde.Wrap":             orders.Values(changed).Err(),
		"can't hold a map":       topic.Of[row, row]("t").Keys(avro.Serde[row](r, schema.Text(`{"type":"map","values":"int"}`))).Err(),
		"give the serde to a":    errOf(avro.Serde[Order](r).Encode(Order{})),
		"names no schema":        errOf(avro.Serde[Order](r).Decode([]byte(`{"n":1}`))),
		"1 bytes follow":         errOf(avro.Serde[*Sale](r).Decode(append(written, 0))),
		"read as timestamp-mill": errOf(avro.Serde[millis](r, schema.Name("Sale")).Decode(written)),
	} {
		says(t, err, want)
	}
}

func FuzzDecode(f *testing.F) {
	r := schema.Memory()
	a, j, p := avro.Serde[*Sale](r, schema.ByRecord()), jsonschema.Serde[Order](r, schema.ByRecord()), protobuf.Serde[*shop.Order_Line](r, schema.ByRecord())
	f.Add(must(a.Encode(&sale)))
	f.Add(must(j.Encode(Order{1})))
	f.Add(must(p.Encode(&shop.Order_Line{Product: "p"})))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = a.Decode(b)
		_, _ = j.Decode(b)
		if line, err := p.Decode(b); err == nil {
			equal(t, proto.Equal(must(p.Decode(must(p.Encode(line)))), line), true)
		}
	})
}

// BenchmarkSerde runs each serde beside its library alone.
func BenchmarkSerde(b *testing.B) {
	type Click struct {
		User, Page string
		At         time.Time
		Count      int64
	}
	r, click := schema.Memory(), Click{"user-1234", "/products/56", time.UnixMilli(1 << 40), 3}
	s, held := bare.MustSchemaFor[Click](), new(Click)
	measure(b, "avro", avro.Serde[Click](r, schema.ByRecord()), click)
	measure(b, "avro-bare", serde.Serde[*Click]{
		Append: func(dst []byte, c *Click) ([]byte, error) { return s.AppendEncode(dst, c) },
		Decode: func(src []byte) (*Click, error) { return held, errOf(s.Decode(src, held)) },
	}, &click)
	order := &shop.Order{Customer: "user-1234", Total: &shop.Money{Cents: 1999}}
	measure(b, "protobuf", protobuf.Serde[*shop.Order](r, schema.ByRecord()), order)
	measure(b, "protobuf-bare", must(serde.For[*shop.Order]()), order)
	measure(b, "json", jsonschema.Serde[Click](r, schema.ByRecord()), click)
	measure(b, "json-validated", jsonschema.Serde[Click](r, schema.ByRecord(), schema.Text(`{"properties":{"Count":{"minimum":1}}}`)), click)
	measure(b, "json-bare", serde.JSON[Click](), click)
}

func measure[T any](b *testing.B, name string, s serde.Serde[T], v T) {
	buf := must(s.Encode(v))
	b.Run(name+"/encode", func(b *testing.B) {
		for b.Loop() {
			buf = must(s.Append(buf[:0], v))
		}
	})
	b.Run(name+"/decode", func(b *testing.B) {
		for b.Loop() {
			must(s.Decode(buf))
		}
	})
}
