// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"math/big"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

var record = flag.String("record", "", "rewrite the golden file; the `folder` has the jars of io.debezium:debezium-connect-plugins with its dependencies")

const (
	casesFile  = "testdata/cases.jsonl"
	goldenFile = "testdata/kafka-4.4.0-debezium-3.7.1.json"
)

// A testCase is a line of the cases. Differs says why our answer is Ours, and not Kafka's.
type testCase struct {
	Name, Type, Topic, Differs string
	Config                     map[string]string
	Key, Value                 json.RawMessage
	Headers                    [][2]string
	Timestamp                  int64
	Ours                       json.RawMessage
}

func (c testCase) run() (map[string]any, error) {
	p, err := Plugins().Find(strings.TrimPrefix(c.Type, "predicates."), connect.KindTransform, connect.KindPredicate)
	if err != nil {
		return nil, err
	}
	value, problems := options.Decode(p.Value, c.Config)
	if err := problems.Err(); err != nil {
		return nil, err
	}
	r := connect.Record{
		Topic: cmp.Or(c.Topic, "orders"), Partition: 3, Offset: 42, Timestamp: cmp.Or(c.Timestamp, 1709251199123),
		Key: jsondoc.Value(c.Key).Data(), Value: jsondoc.Value(c.Value).Data(),
	}
	for _, h := range c.Headers {
		r.Headers = append(r.Headers, connect.Header{Key: h[0], Value: []byte(h[1])})
	}
	if predicate, ok := value.(connect.Predicate); ok {
		test, err := predicate.Test()
		return map[string]any{"chosen": err == nil && test(&r)}, err
	}
	step, err := value.(connect.Transform).Step()
	if err != nil {
		return nil, err
	}
	if keep, err := step(&r); err != nil || !keep {
		return map[string]any{"dropped": true}, err
	}
	answer := map[string]any{"topic": r.Topic, "key": json.RawMessage(jsondoc.Of(r.Key)), "value": json.RawMessage(jsondoc.Of(r.Value))}
	var headers [][2]any
	for _, h := range r.Headers {
		if headers = append(headers, [2]any{h.Key, nil}); h.Value != nil {
			headers[len(headers)-1][1] = string(h.Value)
		}
		answer["headers"] = headers
	}
	return answer, nil
}

// meaning leaves out the order of fields and the spelling of numbers, but keeps 1 apart from 1.0.
func meaning(v jsondoc.Value) any {
	parts := map[any]any{"kind": v.Kind()}
	for _, f := range v.Fields(nil) {
		parts["."+string(f.Name)] = meaning(f.Value)
	}
	for i, e := range v.Elements() {
		parts[i] = meaning(e)
	}
	if n, ok := new(big.Rat).SetString(string(v)); ok {
		return [2]any{n.String(), v.IsWhole()}
	} else if v.Kind() != jsondoc.KindObject && v.Kind() != jsondoc.KindArray {
		parts["text"] = string(v.Text())
	}
	return parts
}

func read(t *testing.T, file string) []byte {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.TrimSpace(text)
}

func TestTransformsAnswerAsKafkasAndDebeziumsDo(t *testing.T) {
	if *record != "" {
		jars, _ := filepath.Glob(filepath.Join(*record, "*.jar"))
		if out, err := kafkatest.Java(t, "testdata/Record.java", jars...)(casesFile, goldenFile).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	golden := jsondoc.Of(read(t, goldenFile)).Fields(nil)
	for line := range bytes.Lines(read(t, casesFile)) {
		var c testCase
		if err := json.Unmarshal(line, &c); err != nil {
			t.Fatal(err)
		}
		want, cause := golden.Get(c.Name), ""
		if c.Differs != "" {
			if reflect.DeepEqual(meaning(want), meaning(jsondoc.Value(c.Ours))) {
				t.Errorf("%s: it does not differ from Kafka", c.Name)
			}
			want = jsondoc.Value(c.Ours)
			cause = string(want.Get("error").Text())
		}
		answer, err := c.run()
		got, _ := json.Marshal(answer)
		fails := want.Get("error") != nil
		if fails != (err != nil) || fails && !strings.Contains(err.Error(), cause) || !fails && !reflect.DeepEqual(meaning(got), meaning(want)) {
			t.Errorf("%s:\n got %s, %v\nwant %s", c.Name, got, err, want)
		}
	}
}

func TestFieldsKeepTheirOrderAndNumbersTheirDigits(t *testing.T) {
	const rest = `"m":123456789012345678901234567890.10,"a":1e400}`
	nested := func(option, value string) map[string]string {
		return map[string]string{option: value, "field.syntax.version": "v2", "target.type": "Date"}
	}
	for want, c := range map[string]testCase{
		`{"z":{"y":0,"b":2},`:            {Type: "MaskField$Value", Config: nested("fields", "z.y")},
		`{"z":{"y":"1","b":2},`:          {Type: "Cast$Value", Config: nested("spec", "z.y:string")},
		`{"z":{"y":"1970-01-01","b":2},`: {Type: "TimestampConverter$Value", Config: nested("field", "z.y")},
		`{"z.y":1,"z.b":2,`:              {Type: "Flatten$Value"},
		`{"new":{"y":1,"b":2},`:          {Type: "ReplaceField$Value", Config: nested("renames", "z:new")},
	} {
		c.Value = []byte(`{"z":{"y":1,"b":2},` + rest)
		if got, err := c.run(); err != nil || string(got["value"].(json.RawMessage)) != want+rest {
			t.Errorf("%s = %s, %v, want %s", c.Type, got["value"], err, want+rest)
		}
	}
}

func TestAFieldThatOccursTwiceIsMaskedTwice(t *testing.T) {
	got, err := testCase{Type: "MaskField$Value", Config: map[string]string{"fields": "pin"}, Value: []byte(`{"pin":"1","p\u0069n":"2"}`)}.run()
	if want := `{"pin":"","pin":""}`; err != nil || string(got["value"].(json.RawMessage)) != want {
		t.Errorf("got %s, %v, want %s", got["value"], err, want)
	}
}

func FuzzOptionsAndTimesNeverPanic(f *testing.F) {
	f.Add("EEE, d MMM yyyy hh:mm:ss.SSS a z", "Thu, 29 Feb 2024 12:05:00.5 AM GMT+01:30", int64(1709251199123))
	f.Add("`a\\`.b`.${x}$12\\", "'", int64(-1))
	full, _ := parsePattern("EEEE yyyyMMdd h a m s SSSSSS XXX")
	f.Fuzz(func(t *testing.T, option, text string, ms int64) {
		parsePath(option)
		_, _ = regexRouter{"(?<x>a)(b)", option}.Step()
		at := time.UnixMilli(ms % 6e13)
		if p, err := parsePattern(option); err == nil {
			_, _ = p.parseTime(text)
			_, _ = p.parseTime(string(p.appendTime(nil, at)))
		}
		if again, err := full.parseTime(string(full.appendTime(nil, at))); err != nil || !again.Equal(at) {
			t.Errorf("%v is read as %v, %v", at, again, err)
		}
	})
}
