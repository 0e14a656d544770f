// SPDX-License-Identifier: Apache-2.0

package serde_test

import (
	"encoding/json"
	"math/big"
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

func TestAnAbsentValueIsATombstoneInJSON(t *testing.T) {
	s := serde.JSON[opt.V[base]](serde.OnlyKnownFields)
	if want := "json(opt.V[github.com/millrace/millrace/serde_test.base])"; s.Name != want {
		t.Errorf("the name is %s; stores know it as %s", s.Name, want)
	}
	if b, err := s.Encode(opt.None[base]()); b != nil || err != nil {
		t.Errorf("none is written as %q, %v", b, err)
	}
	for _, src := range [][]byte{nil, []byte("null"), []byte(" null\n")} {
		if v, err := s.Decode(src); v.OK || err != nil {
			t.Errorf("%q is read as %v, %v", src, v, err)
		}
	}
	b, _ := s.Encode(opt.Some(base{7}))
	if v, err := s.Decode(b); string(b) != `{"ID":7}` || v != opt.Some(base{7}) {
		t.Errorf("%s is read as %v, %v", b, v, err)
	}
	if v, err := s.Decode([]byte(`{"ID":7,"More":1}`)); err == nil || v.OK {
		t.Errorf("an unknown field is read as %v, %v", v, err)
	}
}

func TestOptionalFieldsFollowTheRulesOfJSON(t *testing.T) {
	type flat struct {
		Text opt.V[string]
		N    opt.V[int] `json:",omitzero"`
	}
	type nested struct {
		flat
		Rest   opt.V[map[string]any]
		Base   opt.V[base]
		Big    opt.V[big.Int]
		Quoted opt.V[int32] `json:",string"` //nolint:staticcheck // a tag that does not apply, as programs may have
	}
	s := serde.JSON[nested](serde.OnlyKnownFields)
	const text = `{"Text":"\u003c","Rest":{"a":9007199254740993,"b":10.10},"Base":null,"Big":12345678901234567890123,"Quoted":1}`
	v, err := s.Decode([]byte(text))
	if err != nil || !reflect.DeepEqual(v.Rest, opt.Some(map[string]any{"a": json.Number("9007199254740993"), "b": json.Number("10.10")})) {
		t.Errorf("%v, %v", v, err)
	}
	if b, err := s.Encode(v); string(b) != text {
		t.Errorf("it is written as %s, %v", b, err)
	}
	bad := flat{Text: opt.Some("\xff")}
	errOf := func(_ any, err error) error { return err }
	for what, err := range map[string]error{
		"an unknown field":           errOf(s.Decode([]byte(`{"Base":{"More":1}}`))),
		"writing bad text":           errOf(s.Encode(nested{flat: bad})),
		"writing bad text quickly":   errOf(serde.JSON[flat]().Encode(bad)),
		"reading bad text":           errOf(s.Decode([]byte("{\"Text\":\"\xff\"}"))),
		"reading bad text quickly":   errOf(serde.JSON[flat]().Decode([]byte("{\"Text\":\"\xff\"}"))),
		"reading half a pair":        errOf(serde.JSON[flat]().Decode([]byte(`{"Text":"\ud800"}`))),
		"a channel, before a record": serde.JSON[opt.V[chan int]]().Err,
	} {
		if err == nil {
			t.Errorf("%s is no error", what)
		}
	}
}

func TestAnInstantIsOneJSONKeyInAllZones(t *testing.T) {
	type key struct {
		At   time.Time
		More [1]opt.V[time.Time]
	}
	s, err := serde.JSONKey[key]()
	if err != nil {
		t.Fatal(err)
	}
	const utc = `{"At":"1970-01-01T00:01:00Z","More":["1970-01-01T00:01:00Z"]}`
	at := time.Unix(60, 0).In(time.FixedZone("", 3600))
	if b, err := s.Encode(key{at, [1]opt.V[time.Time]{opt.Some(at)}}); string(b) != utc {
		t.Errorf("it is written as %s, %v", b, err)
	}
	if k, err := s.Decode([]byte(`{"At":"1970-01-01T01:01:00+01:00"}`)); k != (key{At: at.UTC()}) {
		t.Errorf("it is read as %v, %v", k, err)
	}
}
