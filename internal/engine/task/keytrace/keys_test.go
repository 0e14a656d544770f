// SPDX-License-Identifier: Apache-2.0

package keytrace

import (
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type order struct {
	Shop   int    `json:"shop"`
	Number string `json:"number"`
}

type hidden struct{ a, b int }

type explosive struct{}

func (explosive) MarshalJSON() ([]byte, error) { panic("boom") }

func TestKeysOfAnyTypeAreFollowedByTheirText(t *testing.T) {
	noon := time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		text      string
		key, miss any
	}{
		{"ann", new("ann"), new("Ann")},
		{`"ann"`, new(`"ann"`), new("ann")},
		{"ann", new([]byte("ann")), new([]byte(nil))},
		{`{"$bytes":"/w=="}`, new([]byte{255}), new([]byte{254})},
		{"9007199254740993", new(int64(1<<53 + 1)), new(int64(1 << 53))},
		{`{"number": "a", "shop": 7}`, &order{7, "a"}, &order{7, "b"}},
		{"{a:1 b:2}", &hidden{1, 2}, &hidden{1, 3}},
		{"2027-01-02T12:00:00Z", &noon, new(noon.Add(1))},
		{"ann", new(new("ann")), new((*string)(nil))},
		{"7", new(opt.Some(7)), new(opt.None[int]())},
		{"null", new(opt.None[int]()), new(opt.Some(0))},
		{"null", &topic.NoKey{}, new(0)},
		{"ann", new(wrapperspb.String("ann")), new(wrapperspb.String("bob"))},
		{"ann", &window.Key[string]{Key: "ann", End: 5}, &window.Key[string]{Key: "bob"}},
		{"7", &window.CountKey[int]{Key: 7}, &window.CountKey[int]{Index: 7}},
	} {
		keys := newKeySet([]string{c.text})
		if !keys.has(c.key) || keys.has(c.miss) {
			t.Errorf("%s as %T: has = %t and %t, want true and false", c.text, c.key, keys.has(c.key), keys.has(c.miss))
		}
		if !Accepts([]*plan.Node{{KeyType: reflect.TypeOf(c.key).Elem()}}, c.text) {
			t.Errorf("%s is not accepted as %T", c.text, c.key)
		}
		if offered := newKeySet(nil).format(c.key, plan.Traced{}).Follow; offered == nil || !newKeySet([]string{*offered}).has(c.key) {
			t.Errorf("%s as %T: the offered text does not follow the key", c.text, c.key)
		}
	}
	if Accepts([]*plan.Node{{KeyType: reflect.TypeFor[int]()}}, "ann") {
		t.Error("ann is accepted as an int")
	}
}

func TestAnyValueIsShownWithinItsLimit(t *testing.T) {
	loop := map[string]any{}
	loop["x"] = loop
	for _, c := range []struct {
		value     any
		begins    string
		truncated bool
	}{
		{&order{7, "<a>"}, `{"shop":7,"number":"<a>"}`, false},
		{new(opt.Some("tea")), `"tea"`, false},
		{new("\xff"), `{"$bytes":"/w=="}`, false},
		{new(math.NaN()), `"NaN"`, false},
		{&explosive{}, `"{}"`, false},
		{&struct{ F func() }{}, `"{F:<nil>}"`, false},
		{new(strings.Repeat("é", maxText)), `"éé`, true},
		{new(make([]int, 1<<20)), `"[0,0,`, true},
		{&loop, `"map[x:map[x:`, false},
	} {
		text, truncated := show(reflect.ValueOf(c.value).Elem())
		if !text.IsValid() || !strings.HasPrefix(string(text), c.begins) || truncated != c.truncated || len(text) > 2*maxText {
			t.Errorf("show(%T) = %.50s (%d bytes), %t; want %s, %t", c.value, text, len(text), truncated, c.begins, c.truncated)
		}
	}
}
