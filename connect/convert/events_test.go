// SPDX-License-Identifier: Apache-2.0

package convert_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/convert"
	"github.com/millrace/millrace/connect/transform"
	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/testkit/connecttest"
	"github.com/millrace/millrace/registry"
)

var formats = []string{"Avro", "Protobuf", "JSONSchema"}

// A site is a registry.
type site struct {
	*sr.Client
	url string
}

func newSite(t *testing.T) site {
	server, err := registry.Open(t.Context(), registry.Config{Brokers: []string{connecttest.Broker(t).Addr}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	front := httptest.NewServer(server)
	t.Cleanup(func() {
		front.Close()
		server.Close()
	})
	client, _ := sr.NewClient(sr.URLs(front.URL))
	return site{client, front.URL}
}

func (s site) register(t *testing.T, subject string, schema sr.Schema) {
	t.Helper()
	if _, err := s.CreateSchema(t.Context(), subject, schema); err != nil {
		t.Fatal(err)
	}
}

func (s site) versions(t *testing.T, subject string) int {
	all, _ := s.SubjectVersions(t.Context(), subject)
	return len(all)
}

// A pipe is one run of a source's and a sink's converters.
type pipe struct{ encode, decode []connect.Step }

func (s site) pipe(t *testing.T, format string, config ...string) (p pipe) {
	t.Helper()
	given := map[string]string{"schema.registry.url": s.url}
	for pair := range slices.Chunk(config, 2) {
		given[pair[0]] = pair[1]
	}
	plugin, _ := convert.Plugins().Find(format, connect.KindConverter)
	value, problems := options.Decode(plugin.Value, given)
	for _, key := range []bool{true, false} {
		encode, err := value.(connect.Converter).Encoder(t.Context(), key)
		decode, errToo := value.(connect.Converter).Decoder(t.Context(), key)
		if err := errors.Join(problems.Err(), err, errToo); err != nil {
			t.Fatal(err)
		}
		p.encode, p.decode = append(p.encode, encode), append(p.decode, decode)
	}
	return p
}

func run(steps []connect.Step, r connect.Record) (connect.Record, error) {
	for _, step := range steps {
		if _, err := step(&r); err != nil {
			return r, err
		}
	}
	return r, nil
}

// arrives checks that the sink gets what the source has sent, and returns the record in the topic.
func (p pipe) arrives(t *testing.T, sent connect.Record) connect.Record {
	t.Helper()
	stored, err := run(p.encode, sent)
	if err != nil {
		t.Fatalf("encode %s: %v", sent.Value, err)
	}
	got, err := run(p.decode, stored)
	if err != nil {
		t.Fatalf("decode %s: %v", sent.Value, err)
	}
	if diff := cmp.Diff([]any{exact(sent.Key), exact(sent.Value)}, []any{exact(got.Key), exact(got.Value)}); diff != "" {
		t.Errorf("(-sent +got)\n%s", diff)
	}
	return stored
}

// exact returns JSON as a tree whose numbers keep their spelling.
func exact(text []byte) (v any) {
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.UseNumber()
	_ = d.Decode(&v)
	return v
}

// event returns a change of a table whose columns are written "name type native", with semicolons between them.
func event(topic, op, key, before, after, columns string) connect.Record {
	var list []string
	for c := range strings.SplitSeq(columns, ";") {
		words := append(strings.SplitN(strings.TrimSpace(c), " ", 3), "")
		list = append(list, fmt.Sprintf(`{"name":%q,"type":%q,"native":%q}`, words[0], words[1], words[2]))
	}
	r := connect.Record{Topic: topic, Value: fmt.Appendf(nil,
		`{"before":%s,"after":%s,"source":{"connector":"postgresql","table":"o","lsn":7},"op":%q,"ts_ms":1,"columns":[%s]}`, before, after, op, strings.Join(list, ","))}
	if key != "" {
		r.Key = []byte(key)
	}
	return r
}

// flattened returns the record that ExtractNewRecordState makes of an event.
func flattened(r connect.Record) connect.Record {
	r.OriginalValue, r.Value = r.Value, jsondoc.Of(r.Value).Get("after")
	return r
}

func TestChangeEventsArriveAsTheyWereSentWithoutASchemaWrittenByHand(t *testing.T) {
	const columns = "id int bigint; ok bool; f float; price decimal numeric(12,2); rate decimal numeric; big int bigint(20) unsigned; note text; blob bytes; doc json;" +
		"day date; at time; local timestamp; placed instant; größe text; 1__x41_ int"
	const (
		usual = `{"id":1,"ok":false,"f":0.1,"price":-128.50,"rate":1.2300,"big":18446744073709551615,"note":"a\n\"é","blob":"/w==","doc":"null",` +
			`"day":"1969-12-31","at":"23:59:59.123456","local":"0001-01-01T00:00:00","placed":"2024-02-29T23:59:59.5Z","größe":"","1__x41_":-9223372036854775808}`
		nulls = `{"id":1,"ok":null,"f":null,"price":null,"rate":null,"big":null,"note":null,"blob":null,"doc":null,` +
			`"day":null,"at":null,"local":null,"placed":null,"größe":null,"1__x41_":null}`
		rare = `{"id":1,"f":"NaN","price":"NaN","rate":"Infinity","day":"0000-00-00","at":"-838:59:59","local":"infinity","placed":"0044-03-15T00:00:00Z BC"}`
	)
	s := newSite(t)
	for _, format := range formats {
		t.Run(format, func(t *testing.T) {
			if got := s.SetCompatibility(t.Context(), sr.SetCompatibility{Level: sr.CompatBackwardTransitive}, format+"-value"); got[0].Err != nil {
				t.Fatal(got[0].Err)
			}
			p := s.pipe(t, format)
			send := func(op, before, after, columns string, wantVersions int) {
				t.Helper()
				p.arrives(t, event(format, op, `{"id":1}`, before, after, columns))
				if got := s.versions(t, format+"-value"); got != wantVersions {
					t.Errorf("after %s there are %d versions, want %d", after, got, wantVersions)
				}
			}
			send("t", "null", "null", columns, 1)
			send("r", "null", usual, columns, 1)
			send("u", usual, nulls, columns, 1)
			send("u", "null", `{"id":1,"ok":true,"price":0.00}`, columns, 1) // the others have not changed
			send("d", `{"id":1}`, "null", columns, 1)
			send("e", "null", "null", columns, 1)
			send("u", rare, rare, columns, 2)
			p = s.pipe(t, format) // a restart
			send("u", rare, usual, columns, 2)
			send("c", "null", `{"vip":true,"id":1}`, "vip bool; id int", 3)
			send("c", "null", `{"id":"1","price":1.5000,"vip":"AA==","day":7}`, "id text; price decimal numeric(14,4); vip bytes; day int", 4)
			send("c", "null", `{"id":1,"mapped":{"tags":["a",1.0],"none":[],"lines":[{"n":1},{}],"unknown":null}}`, "id int", 5)
			p = s.pipe(t, format)
			send("c", "null", `{"id":1,"mapped":{"tags":[],"none":null,"lines":null}}`, "id int", 5)
			send("r", "null", usual, columns, 5)

			p.arrives(t, flattened(event(format+"-flat", "c", `{"id":1}`, "null", nulls, columns)))
			p.arrives(t, flattened(event(format+"-flat", "u", `{"id":1}`, "null", usual, columns)))
			p.arrives(t, flattened(event(format+"-flat", "u", `{"id":1}`, "null", `{"id":1}`, columns)))
			if got := s.versions(t, format+"-flat-value"); got != 1 {
				t.Errorf("rows without their envelope have %d versions, want 1", got)
			}
		})
	}
}

func TestAKeyKeepsItsBytesWhenItsSchemaGrows(t *testing.T) {
	s := newSite(t)
	for _, format := range formats {
		p := s.pipe(t, format)
		first := p.arrives(t, event(format, "c", `{"id":1,"day":"2024-02-29"}`, "null", `{}`, "id decimal; day date"))
		p.arrives(t, event(format, "c", `{"id":1.50,"day":"infinity"}`, "null", `{}`, "id decimal; day date"))
		for _, p := range []pipe{p, s.pipe(t, format)} {
			if tombstone := p.arrives(t, connect.Record{Topic: format, Key: []byte(`{"id":1,"day":"2024-02-29"}`)}); string(tombstone.Key) != string(first.Key) {
				t.Errorf("%s: the key was %q and is %q", format, first.Key, tombstone.Key)
			}
		}
	}
}

func TestOtherRecordsGetADerivedSchemaOnRequest(t *testing.T) {
	s := newSite(t)
	plain := connect.Record{Topic: "t", Value: []byte(`{"a":1.10}`)}
	refused := func(p pipe, r connect.Record, stops bool, want string) {
		t.Helper()
		if _, err := run(p.encode, r); err == nil || errors.Is(err, connect.ErrUnavailable) != stops || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q, and a stop: %v", r.Value, err, want, stops)
		}
	}
	refused(s.pipe(t, "Avro"), plain, true, "set auto.register.schemas=true")
	refused(s.pipe(t, "Avro", "auto.register.schemas", "false"), event("t", "t", "", "null", "null", "id int"), true, "not in the registry")
	s.pipe(t, "Avro", "auto.register.schemas", "true").arrives(t, plain)
	refused(s.pipe(t, "Avro"), connect.Record{Topic: "t", Value: []byte("text")}, false, "not a JSON object")
	wider := connect.Record{Topic: "t", Value: []byte(`{"a":"x"}`)}
	refused(s.pipe(t, "Avro", "auto.register.schemas", "false"), wider, true, "needs a new version")
	s.SetCompatibility(t.Context(), sr.SetCompatibility{Level: sr.CompatFull}, "t-value")
	refused(s.pipe(t, "Avro"), wider, true, "compatibility to BACKWARD")
}

func TestAChangeEventKeepsItsMeaningUnderAGivenSchemaOrStopsTheSource(t *testing.T) {
	const row = `{"type":"record","name":"Row","fields":[{"name":"id","type":"long"},{"name":"note","type":["null","string"],"default":null},
		{"name":"rate","type":["null","double"],"default":null},{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}]}`
	s := newSite(t)
	s.register(t, "flat-value", sr.Schema{Schema: row})
	s.register(t, "Avro-value", sr.Schema{Schema: `{"type":"record","name":"Event","fields":[{"name":"before","type":["null",` + row + `]},{"name":"after","type":["null","Row"]},
		{"name":"source","type":{"type":"map","values":["long","string"]}},{"name":"op","type":"string"},{"name":"ts_ms","type":"long"},
		{"name":"columns","type":{"type":"array","items":{"type":"map","values":"string"}}}]}`})
	s.register(t, "Protobuf-value", sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Row { int64 id = 1; string note = 2; optional double rate = 3; }`})
	const columns = "id int; note text; rate decimal; price decimal"
	update := func(topic, after, columns string) connect.Record {
		r := event(topic, "u", "", "null", after, columns)
		if topic != "Avro" {
			r = flattened(r)
		}
		return r
	}
	for _, topic := range []string{"Avro", "flat"} {
		s.pipe(t, "Avro").arrives(t, update(topic, `{"id":1,"rate":0.5,"price":1.50}`, columns))
		s.pipe(t, "Avro").arrives(t, update(topic, `{"id":1,"note":null,"rate":null,"price":1.50}`, columns))
	}
	s.pipe(t, "Protobuf").arrives(t, update("Protobuf", `{"id":1}`, "id int; note text; rate float"))
	for _, c := range []struct{ format, topic, after, columns, want string }{
		{"Avro", "Avro", `{"id":1,"note":"","price":1.50}`, columns, `the column "rate" has not changed`},
		{"Avro", "flat", `{"id":1,"rate":1,"price":1.50}`, "id int; renamed int; rate decimal; price decimal", `the schema would make "note" null`},
		{"Avro", "Avro", `{"id":1,"rate":0.12345678901234567890,"price":1.50}`, columns, `in the column "rate" would be read as 0.12345678901234568`},
		{"Avro", "Avro", `{"id":1,"vip":true}`, "id int; vip bool", `has no field "vip": register a version that fits`},
		{"Protobuf", "Protobuf", `{"id":1,"note":null}`, "id int; note text", `null in the column "note" would be read as ""`},
		{"Protobuf", "Protobuf", `{"id":1,"note":"","rate":null}`, "id int; note text; rate float", `NULL in the column "rate" would be read as unchanged`},
	} {
		if _, err := run(s.pipe(t, c.format).encode, update(c.topic, c.after, c.columns)); !errors.Is(err, connect.ErrUnavailable) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %s: got %v, want a stop with %q", c.format, c.after, err, c.want)
		}
	}
}

type idleSource struct{}

func (idleSource) Read(context.Context, *connect.Task, connect.Output) error { return nil }

func TestARowThatATransformHasTakenOutOfItsEventKeepsAnUnchangedColumn(t *testing.T) {
	s := newSite(t)
	s.register(t, "given-value", sr.Schema{Schema: `{"type":"record","name":"Row","fields":[{"name":"id","type":"long"},{"name":"note","type":["null","string"],"default":null}]}`})
	plugins := slices.Concat(convert.Plugins(), transform.Plugins(), connect.Plugins{{Name: "idle", Value: idleSource{}}})
	source, err := plugins.Build("source", map[string]string{
		"connector.class": "idle", "transforms": "row", "transforms.row.type": "ExtractNewRecordState",
		"value.converter": "Avro", "value.converter.schema.registry.url": s.url,
	})
	if err != nil {
		t.Fatal(err)
	}
	step, err := source.Steps(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"given", "derived"} {
		for _, row := range []string{`{"id":1,"note":"long"}`, `{"id":1}`} {
			got, err := run(slices.Concat([]connect.Step{step}, s.pipe(t, "Avro").decode), event(topic, "u", "", "null", row, "id int; note text"))
			if err != nil || string(got.Value) != row {
				t.Errorf("%s schema: got %s, %v, want %s", topic, got.Value, err, row)
			}
		}
	}
}
