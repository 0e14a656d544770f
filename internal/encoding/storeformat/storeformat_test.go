// SPDX-License-Identifier: Apache-2.0

package storeformat

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
)

func TestWhichFormsFollowEachOther(t *testing.T) {
	a, b, c := reflect.TypeFor[struct{ A int }](), reflect.TypeFor[struct{ B int }](), reflect.TypeFor[struct{ C int }]()
	v1 := "json(T)"
	v2 := Encoding{{"json(V1)", a}, {"msgpack(T)", b}}.Name()
	v3 := Encoding{{"json(V1)", a}, {"msgpack(V2)", b}, {"msgpack(T)", c}}.Name()
	edited := Encoding{{"json(V1)", b}, {"msgpack(T)", c}}.Name()
	for _, tt := range []struct {
		was, now string
		want     bool
	}{
		{v1, v2, true},
		{v2, v3, true},
		{v1, v3, true},
		{v3, v2, false},
		{v2, v1, false},
		{v2, edited, false},
		{"msgpack(T)", v2, false},
		{"waiting(" + v1 + "," + v2 + ")", "waiting(" + v2 + "," + v2 + ")", true},
		{v1 + ",size=1,segment=1802500,bytime", v2 + ",size=1,segment=60000,bytime", true},
		{v1 + ",size=1,segment=60000", v1 + ",size=2,segment=60000", false},
	} {
		if _, found := Find(Hash(tt.was), tt.now); found != tt.want || Follows(tt.was, tt.now) != tt.want {
			t.Errorf("from %s to %s: found %v, follows %v, want %v", tt.was, tt.now, found, Follows(tt.was, tt.now), tt.want)
		}
	}
}

// Stores have hashes of these results.
func TestFieldsStayAsTheyAre(t *testing.T) {
	type Inner struct{ At time.Time }
	type tree struct {
		Inner
		ID    int `json:"key,string" msgpack:"id"`
		Skip  int `json:"-" msgpack:"-"`
		Below []*tree
		Tags  map[string][]byte
	}
	for v, want := range map[Version]string{
		{"msgpack(t)", reflect.TypeFor[tree]()}:                  "map[:struct .At:time.Time .Below:list .Below[]:struct .Tags:map .Tags[]:bytes .Tags[key]:string .id:int64]",
		{"json(t)", reflect.TypeFor[*tree]()}:                    "map[:struct .at:time.Time .below:list .below[]:struct .key:int64 as a string .tags:map .tags[]:bytes .tags[key]:string]",
		{"protobuf(d)", reflect.TypeFor[*durationpb.Duration]()}: "map[:struct .1:int64 .2:int32]",
		{"own", reflect.TypeFor[tree]()}:                         "map[]",
	} {
		if got := fmt.Sprint(v.Fields()); got != want {
			t.Errorf("fields of %s = %s, want %s", v.Name, got, want)
		}
	}
}
