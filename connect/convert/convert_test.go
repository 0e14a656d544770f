// SPDX-License-Identifier: Apache-2.0

package convert_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/convert"
	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/testkit/connecttest"
	"github.com/millrace/millrace/registry"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/schema"
)

// steps returns the value's steps of "Name option=value ...".
func steps(t testing.TB, line string) (decode, encode connect.Step) {
	t.Helper()
	words, config := strings.Fields(line), map[string]string{}
	for _, word := range words[1:] {
		key, text, _ := strings.Cut(word, "=")
		config[key] = text
	}
	p, unknown := convert.Plugins().Find(words[0], connect.KindConverter)
	if unknown != nil {
		t.Fatal(unknown)
	}
	value, problems := options.Decode(p.Value, config)
	decode, err := value.(connect.Converter).Decoder(t.Context(), false)
	encode, errToo := value.(connect.Converter).Encoder(t.Context(), false)
	if err := errors.Join(problems.Err(), err, errToo); err != nil {
		t.Fatal(err)
	}
	return decode, encode
}

// apply returns the new value, "<null>", or "error: " and the cause.
func apply(step connect.Step, topic, value string) string {
	r := connect.Record{Topic: topic, Value: []byte(value)}
	if step == nil {
		return value
	}
	if _, err := step(&r); err != nil {
		return "error: " + err.Error()
	} else if r.Value == nil {
		return "<null>"
	}
	return string(r.Value)
}

func check(t *testing.T, what, got, want string) {
	t.Helper()
	cause, fails := strings.CutPrefix(want, "error: ")
	if got != want && (!fails || !strings.HasPrefix(got, "error: ") || !strings.Contains(got, cause)) {
		t.Errorf("%s:\n got %q\nwant %q", what, got, want)
	}
}

func TestConvertersTranslateBothWays(t *testing.T) {
	for _, c := range [][3]string{
		{"org.apache.kafka.connect.converters.ByteArrayConverter", "\xff", "\xff"},
		{"StringConverter schemas.enable=false", `"a"`, `"a"`},
		{"string converter.encoding=ISO-8859-1", "K\xf6ln", "Köln"},
		{"string converter.encoding=UTF-16BE", "", ""},
		{"Boolean", "\x01", "true"},
		{"Short", "\xff\xfe", "-2"},
		{"Integer", "\x00\x00\x01\x00", "256"},
		{"Long", "\x7f\xff\xff\xff\xff\xff\xff\xff", "9223372036854775807"},
		{"Float", "\x3d\xcc\xcc\xcd", "0.1"},
		{"Double", "\xff\xf0\x00\x00\x00\x00\x00\x00", "-Inf"},
		{"JsonConverter", `{"b": 1.10}`, `{"b": 1.10}`},
		{"json schemas.enable=true", `{"schema":null,"payload":[1.10]}`, `[1.10]`},
	} {
		decode, encode := steps(t, c[0])
		check(t, c[0], apply(decode, "", c[1]), c[2])
		check(t, c[0], apply(encode, "", c[2]), c[1])
		for _, step := range []connect.Step{decode, encode} {
			if r := (connect.Record{}); step != nil {
				if keep, err := step(&r); !keep || err != nil || r.Value != nil {
					t.Errorf("%s: a tombstone becomes %q, kept %v, %v", c[0], r.Value, keep, err)
				}
			}
		}
	}
}

func TestWhatDoesNotFitAConverterIsNamed(t *testing.T) {
	for _, c := range []struct{ converter, in, decoded, encoded string }{
		{"Short", "70000", "error: it has 5 bytes, and an integer of 16 bits has 2", `error: "70000" is not an integer of 16 bits`},
		{"JSON", "text", "error: it is not JSON", `"text"`},
		{"JSON", "null", "<null>", "null"},
		{"JSON", "\x00\x00\x00\x00\x01\xff", "error: seems to start with a schema id", `"AAAAAAH/"`},
		{"JSON schemas.enable=true", `{"a":1}`, "error: set schemas.enable=false", `{"schema":null,"payload":{"a":1}}`},
		{"String encoding=ISO-8859-1", "€", "â\u0082¬", "error: not supported"},
	} {
		decode, encode := steps(t, c.converter)
		check(t, c.converter, apply(decode, "", c.in), c.decoded)
		check(t, c.converter, apply(encode, "", c.in), c.encoded)
	}
}

const envelope = `{"schema":{"type":"struct","fields":[
	{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
	{"field":"day","type":"int32","name":"org.apache.kafka.connect.data.Date","optional":true,"default":1},
	{"field":"at","type":"array","items":{"type":"int64","name":"org.apache.kafka.connect.data.Timestamp"}},
	{"field":"by","type":"map","keys":{"type":"int32"},"values":{"type":"int64","name":"io.debezium.time.MicroTime"}},
	{"field":"local","type":"int64","name":"io.debezium.time.MicroTimestamp"},
	{"field":"any","type":"struct","name":"io.debezium.data.VariableScaleDecimal"}]},"payload":%s}`

func TestLogicalTypesOfAnEnvelopeBecomeNumbersAndTimes(t *testing.T) {
	decode, _ := steps(t, "JSON schemas.enable=true")
	for payload, want := range map[string]string{
		`{"day":19782,"price":"BOI=","at":[-1,1709251199123]}`:       `{"day":"2024-02-29","price":12.50,"at":["1969-12-31T23:59:59.999Z","2024-02-29T23:59:59.123Z"]}`,
		`{"price":"/w==","day":null,"local":1000001}`:                `{"price":-0.01,"day":null,"local":"1970-01-01T00:00:01.000001"}`,
		`{"price":1.10,"by":[[1,1500000],[2,-90000000000]]}`:         `{"price":1.10,"by":[[1,"00:00:01.5"],[2,"-25:00:00"]]}`,
		`{"any":{"scale":-2,"value":"AQAAAAAAAAAA"},"other":"BOI="}`: `{"any":1844674407370955161600,"other":"BOI="}`,
		`null`:          "<null>",
		`{"price":"?"}`: `error: price: "?" is not a decimal`,
		`{"any":{"scale":2000000000,"value":"AQ=="}}`: "error: any: the scale",
	} {
		check(t, payload, apply(decode, "", fmt.Sprintf(envelope, payload)), want)
	}
	decode, _ = steps(t, "JSON schemas.enable=true replace.null.with.default=true")
	check(t, "a default", apply(decode, "", fmt.Sprintf(envelope, `{"day":null}`)), `{"day":"1970-01-02"}`)
}

func FuzzAnEnvelopeGivesJSONOrAnError(f *testing.F) {
	f.Add(fmt.Appendf(nil, envelope, `{"price":"BOI=","day":null,"at":[1],"by":[[1,2]],"any":{"scale":1,"value":"AQ=="}}`))
	f.Add([]byte(`{"schema":{"fields":[null],"default": 1},"payload":{"a":[]}}`))
	decode, _ := steps(f, "JSON schemas.enable=true replace.null.with.default=true")
	f.Fuzz(func(t *testing.T, data []byte) {
		r := connect.Record{Value: data}
		if _, err := decode(&r); err == nil && r.Value != nil {
			if _, ok := jsondoc.Parse(r.Value); !ok {
				t.Fatalf("%q becomes %q", data, r.Value)
			}
		}
	})
}

const avroSchema = `{"type":"record","name":"Order","namespace":"shop","fields":[
	{"name":"z","type":"long"},
	{"name":"price","type":["null",{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}],"default":null},
	{"name":"day","type":["null",{"type":"int","logicalType":"date"}]},
	{"name":"at","type":["null",{"type":"long","logicalType":"timestamp-micros"}]},
	{"name":"time","type":["null",{"type":"int","logicalType":"time-millis"}]},
	{"name":"any","type":{"type":"array","items":["null","string","int","long","double","boolean",{"type":"map","values":"bytes"}]},"default":[]},
	{"name":"kind","type":{"type":"enum","name":"Kind","symbols":["A","B"]},"default":"B"},
	{"name":"id","type":["null",{"type":"fixed","name":"ID","size":16,"logicalType":"uuid"}]},
	{"name":"next","type":["null","Order"]}]}`

const protoSchema = `syntax = "proto3"; package shop; import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
	message Other { string s = 1; }
	message Order { int64 z = 1; repeated uint64 all = 2; map<string, Order> by = 3; google.protobuf.Timestamp at = 4; google.protobuf.Int64Value n = 5; string s_t = 6; }`

func TestFormatsOfARegistry(t *testing.T) {
	server, err := registry.Open(t.Context(), registry.Config{Brokers: []string{connecttest.Broker(t).Addr}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	var away atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "s:ecret" {
			http.Error(w, "who?", http.StatusUnauthorized)
		} else if away.Load() {
			http.Error(w, "later", http.StatusServiceUnavailable)
		} else {
			server.ServeHTTP(w, r)
		}
	}))
	defer front.Close()
	client, _ := sr.NewClient(sr.URLs(front.URL), sr.BasicAuth("u", "s:ecret"))
	for subject, s := range map[string]sr.Schema{
		"avro-value": {Schema: avroSchema}, "text-value": {Schema: `"string"`}, "proto-value": {Type: sr.TypeProtobuf, Schema: protoSchema},
		"json-value": {Type: sr.TypeJSON, Schema: `{"type":"object","required":["z"]}`},
	} {
		if _, err := client.CreateSchema(t.Context(), subject, s); err != nil {
			t.Fatal(err)
		}
	}
	access := " schema.registry.url=" + front.URL + " basic.auth.user.info=u:s:ecret"
	const (
		least = `{"z":1,"price":null,"day":null,"at":null,"time":null,"any":[],"kind":"B","id":null,"next":null}`
		full  = `{"z":9007199254740993,"price":1234567890123456789012345678.91,"day":"2024-02-29","at":"2024-02-29T23:59:59.123456Z","time":"01:02:03.5",` +
			`"any":[null,"1",1,4294967296,1.5,true,{"a":"/w==","string":""}],"kind":"A","id":"00112233-4455-6677-8899-aabbccddeeff","next":` + least + `}`
		message = `{"z":9007199254740993,"all":[18446744073709551615],"by":{"a":{"z":-1,"all":[],"by":{},"s_t":""}},"at":"1970-01-01T00:00:01Z","n":5,"s_t":"5"}`
	)

	t.Run("a sink gets what a source has sent", func(t *testing.T) {
		for _, c := range []struct{ converter, topic, in, want string }{
			{"io.confluent.connect.avro.AvroConverter", "avro", full, full},
			{"Avro", "avro", `{"z":1}`, least},
			{"Avro", "text", "123", `"123"`},
			{"Avro subject=text-value", "other", "abc", `"abc"`},
			{"Avro", "avro", `{"z":1,"more":2}`, `error: the schema's shop.Order has no field "more"`},
			{"Avro", "avro", `{"z":1,"next":{"z":1.5}}`, "error: next: z: 1.5 does not fit the schema's long"},
			{"Avro", "avro", `{}`, "error: z: it is null or absent"},
			{"Avro", "avro", `{"z":1,"price":1.234}`, "error: price: 1.234 does not fit the schema's decimal(30,2)"},
			{"Avro", "none", `{}`, `error: subject "none-value": not in the registry`},
			{"Avro", "json", `{}`, "error: its schema is JSON, and the converter writes AVRO"},
			{"Protobuf message=shop.Order", "proto", message, message},
			{"Protobuf", "proto", `{"z":1}`, "error: unknown field"},
			{"Protobuf message=Order", "proto", `{}`, "error: no message with the full name"},
			{"JSONSchema", "json", `{"z":1.10}`, `{"z":1.10}`},
			{"JSONSchema", "json", `{}`, "error: the value does not match its schema"},
		} {
			decode, encode := steps(t, c.converter+access)
			got := apply(encode, c.topic, c.in)
			if !strings.HasPrefix(got, "error: ") {
				got = apply(decode, c.topic, got)
			}
			check(t, c.converter+" "+c.in, got, c.want)
		}
	})

	t.Run("records of a program are read, with the id in front or in a header", func(t *testing.T) {
		type Sale struct{ Units, Cents int64 }
		data, err := avro.Serde[Sale](schema.NewRegistry(schema.Config{URL: front.URL, User: "u", Password: "s:ecret"}), schema.ByRecord()).Encode(Sale{2, 1})
		if err != nil {
			t.Fatal(err)
		}
		decode, _ := steps(t, "Avro"+access)
		for _, r := range []connect.Record{{Value: data}, {Value: data[5:], Headers: connect.Headers{{Key: schemabinding.ValueHeader, Value: data[:5]}}}} {
			if _, err := decode(&r); err != nil || string(r.Value) != `{"Units":2,"Cents":1}` || len(r.Headers) > 0 {
				t.Errorf("got %s with %v, %v", r.Value, r.Headers, err)
			}
		}
	})

	t.Run("only a failure of the registry is not the record's fault", func(t *testing.T) {
		for _, c := range []struct {
			access, value string
			away, want    bool
		}{
			{access, "text", false, false},
			{access, "\x00\x00\x00\x09\x09", false, false},
			{access, "\x00\x00\x00\x00\x01", true, true},
			{access + "-wrong", "\x00\x00\x00\x00\x01", false, true},
		} {
			away.Store(c.away)
			decode, encode := steps(t, "Avro"+c.access)
			if _, err := decode(&connect.Record{Value: []byte(c.value)}); err == nil || errors.Is(err, connect.ErrUnavailable) != c.want || strings.Contains(err.Error(), "ecret") {
				t.Errorf("decode %+v: %v", c, err)
			}
			if _, err := encode(&connect.Record{Topic: "avro", Value: []byte(c.value)}); err == nil || errors.Is(err, connect.ErrUnavailable) != c.want {
				t.Errorf("encode %+v: %v", c, err)
			}
		}
	})
}
