// SPDX-License-Identifier: Apache-2.0

package mapping_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/cmd/millrace/internal/mapping"
	"github.com/millrace/millrace/connect"
)

func Example() {
	step, _ := mapping.Mapping{Filter: "value.n > 1", Key: "value.id", Value: `{"total": value.n * value.price, "price": value.price}`}.Step()
	r := connect.Record{Value: []byte(`{"id":"a","n":3,"price":2.50}`)}
	keep, err := step(&r)
	fmt.Printf("%v %v %s %s\n", keep, err, r.Key, r.Value)
	// Output: true <nil> a {"total":7.5,"price":2.50}
}

func apply(m mapping.Mapping, r *connect.Record) (bool, error) {
	step, err := m.Step()
	if err != nil {
		return false, err
	}
	return step(r)
}

func TestExpressionsGiveWhatUsersOfJSONExpect(t *testing.T) {
	const value = `{"z":9007199254740993,"u":18446744073709551615,"p":12.50,"s":"12","nil":null,"a-b":1,` +
		`"long":[0.12345678901234567890121,0.12345678901234567890123],"huge":123456789012345678901234567890,"o":{"y":1.0,"x":2}}`
	for expression, want := range map[string]string{
		`value`: value,
		`[string(value.huge), string(21000000.5 * 2), string(value.z), string(0.1)]`:                                  `["123456789012345678901234567890","42000001","9007199254740993","0.1"]`,
		`[value.s == 12, 12.0 == value.s, value.s != 12, value.s in [1, 12], value.p == "12.5", value.o.x in ["02"]]`: "[true,true,false,true,true,true]",
		`[value.s == 13, key == "seven", value.z == "9007199254740992", value.s == "12.0", value.nil == 0]`:           "[false,false,false,false,false]",
		`[sum([0.1, 0.2]), [value.z, 1, null].sum(), sum([]), value.long.sum()]`:                                      "[0.3,9007199254740994,0,0.24691357802469135780244]",
		`[sha256("abc").substring(0, 8), sha256(value.nil), sha256(12) == sha256(value.s)]`:                           `["ba7816bf",null,true]`,
		`["2024-03-04", "2024-03-04T23:30:00.5", "2024-03-04 23:30:00+01"].map(t, millis(timestamp(t)))`:              "[1709510400000,1709595000500,1709591400000]",
		`[value.s, "1"].sort().join(",") + regex.replace(value.s, "[0-9]", "x")`:                                      "1,12xx",
		`[math.abs(-value.p), value.s.split("1")[1], int(value.s), double(value.s), string(value.p)]`:                 `[12.50,"2",12,12.0,"12.50"]`,
		`[timestamp.getHours(), timestamp > timestamp("1970-01-01T00:00:01Z"), type(value.o) == map]`:                 "[0,true,true]",
		`"%s %d".format([value.s, value.o.x])`:                                                                        "12 2",
		`value.z + 2`:                                                                                                 "9007199254740995",
		`value.z / 1`:                                                                                                 "9007199254740993",
		`value.u - 1`:                                                                                                 "18446744073709551614",
		`[2 * value.p, 7 / 2, 6 / 2, div(7, 2)]`:                                                                      "[25.0,3.5,3.0,3]",
		`[int(7 / 2), 7 % 2, 7.5 % 2, -value.p]`:                                                                      "[3,1,1.5,-12.5]",
		`[value.p > 12, 1 < 1.5, value.o.y == 1]`:                                                                     "[true,true,true]",
		`[round(1.005, 2), round(3, 2)]`:                                                                              "[1.01,3]",
		`[value.?p.orValue(0), value.huge]`:                                                                           "[12.50,123456789012345678901234567890]",
		`value.long.map(x, x)`:                                                                                        "[0.12345678901234567890121,0.12345678901234567890123]",
		`value.long[0] < value.long[1]`:                                                                               "true",
		`{"z": 1, "a": {"y": 2, "b": 3}, "m": 4}`:                                                                     `{"z":1,"a":{"y":2,"b":3},"m":4}`,
		`{"a": value.?none, ?"b": value.?s}`:                                                                          `{"b":"12"}`,
		`value.o + {"a": 1, "y": 3}`:                                                                                  `{"y":3,"x":2,"a":1}`,
		`[value.o.without("y"), value.o.map(k, k)]`:                                                                   `[{"x":2},["y","x"]]`,
		`value.o.without(["x", "y"])`:                                                                                 `{}`,
		`value.o.transformMap(k, v, v + 1)`:                                                                           `{"x":3,"y":2.0}`,
		`value.o == {"x": 2, "y": 1}`:                                                                                 "true",
		`{1: "one"}[1] + {"a": "b"}.a`:                                                                                "oneb",
		`[value.p > 1 ? "big" : null, value.nil]`:                                                                     `["big",null]`,
		"value.`a-b` + value['a-b']":                                                                                  "2",
		`[has(value.nil), "none" in value]`:                                                                           "[true,false]",
		`json.parse(json.encode(value.z)) + 0`:                                                                        "9007199254740993",
		`[key, topic, headers.h, size(text) > 9]`:                                                                     `[7,"in","v",true]`,
		`[timestamp, millis(timestamp)]`:                                                                              `["1970-01-01T00:00:01.5Z",1500]`,
		`fromMillis(0) + duration("1h")`:                                                                              "1970-01-01T01:00:00Z",
		`[b"\xff", base64.encode(b"a"), "é\"".trim()]`:                                                                `["/w==","YQ==","é\""]`,
		`value.s.matches("^[0-9]+$") ? "" : "x"`:                                                                      "",
		`[1, 2, 3].filter(x, x > 1).map(x, x * 0.5)`:                                                                  "[1.0,1.5]",
	} {
		r := connect.Record{Topic: "in", Key: []byte("7"), Value: []byte(value), Timestamp: 1500, Headers: connect.Headers{{Key: "h", Value: []byte("v")}}}
		if _, err := apply(mapping.Mapping{Value: expression}, &r); err != nil || r.Value == nil || string(r.Value) != want {
			t.Errorf("%s = %s, %v, want %s", expression, r.Value, err, want)
		}
	}
}

func TestErrorsNameTheirCause(t *testing.T) {
	doubling := "a + a"
	for range 40 {
		doubling = "cel.bind(a, a + a, " + doubling + ")"
	}
	for m, want := range map[mapping.Mapping]string{
		{Value: `{"total": value.amont}`}:              "value: total: no such key: amont (the value has n, s;",
		{Filter: `value.s > 1`}:                        "filter: there is no string > int: convert with",
		{Value: `value.s + 1`}:                         "there is no string + int",
		{Value: `sum([value.s])`}:                      "sum needs numbers, not string",
		{Value: `timestamp("04.03.2024")`}:             "is not in the format 2024-02-29",
		{Filter: `value.n`}:                            "the result is int, not true or false",
		{Filter: `"a"`}:                                "filter: the result is of type string, not bool",
		{Topic: `orders`}:                              "topic: undeclared reference to 'orders': the variables",
		{Topic: `""`}:                                  "topic: the result is empty",
		{Headers: `value.n`}:                           "not a map",
		{Key: "1 +\n)"}:                                "line 2 of the expression, column 1",
		{Value: `value.n * 9223372036854775807`}:       "integer overflow",
		{Value: `1.5 / (value.n - 2)`}:                 "division by zero",
		{Value: `1e308 * 10`}:                          "JSON can't represent +Inf",
		{Value: `cel.bind(a, text, ` + doubling + `)`}: "cost limit exceeded",
		{Value: `cel.bind(a, [1], ` + doubling + `)`}:  "cost limit exceeded",
		{Value: `cel.bind(l, lists.range(100000), l.map(x, l.sort()))`}: "cost limit exceeded",
	} {
		r := connect.Record{Value: []byte(`{"n":2,"s":"x"}`)}
		if _, err := apply(m, &r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80v: error %v, want %q", m, err, want)
		}
	}
}

func TestAllExpressionsSeeTheRecordAsItCameIn(t *testing.T) {
	m := mapping.Mapping{Value: "key", Key: "value", Topic: `topic + "." + key`, Headers: `headers.without("old") + {"from": topic, "n": 1, "none": null}`}
	r := connect.Record{Topic: "in", Key: []byte("k"), Value: []byte("\xff"), Headers: connect.Headers{{Key: "old"}, {Key: "raw", Value: []byte{0xfe}}}}
	want := connect.Record{Topic: "in.k", Key: []byte("\xff"), Value: []byte("k"), Headers: connect.Headers{
		{Key: "raw", Value: []byte{0xfe}}, {Key: "from", Value: []byte("in")}, {Key: "n", Value: []byte("1")}, {Key: "none"},
	}}
	if keep, err := apply(m, &r); !keep || err != nil || !cmp.Equal(r, want) {
		t.Errorf("kept %v, %v: %s", keep, err, cmp.Diff(want, r))
	}
}

func TestATombstoneStaysOneUnlessTheFilterDropsIt(t *testing.T) {
	r := connect.Record{Key: []byte(`{"id":1}`)}
	keep, err := apply(mapping.Mapping{Filter: "value.n > 1", Key: "key.id", Value: `{"id": key.id}`}, &r)
	if !keep || err != nil || r.Value != nil || string(r.Key) != "1" {
		t.Errorf("got %q %q, kept %v, %v", r.Key, r.Value, keep, err)
	}
	if keep, err := apply(mapping.Mapping{Filter: "value != null"}, &r); keep || err != nil {
		t.Errorf("value != null: kept %v, %v", keep, err)
	}
}
