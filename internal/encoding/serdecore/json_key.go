// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/encoding/nullable"
	"github.com/millrace/millrace/internal/encoding/storeformat"
)

// JSONKeyOf is serde.JSONKey without a type parameter.
func JSONKeyOf(t Type) (Untyped, error) {
	return find(t, true, func(t Type, key bool) (Untyped, error) {
		if _, err := shapeOf(t.Reflect(), key); err != nil {
			return Untyped{}, err
		}
		j := newJSONType(t.Reflect(), key, false)
		if j.times = timesIn(t.Reflect()); j.times != nil {
			j.name = storeformat.KeysInUTC(j.name)
		}
		return j.serde(t), j.err
	})
}

// keyTimes are the paths to the times in a key, as indexes of fields and array elements.
type keyTimes [][]int

func timesIn(t reflect.Type) (all keyTimes) {
	add := func(index int, inner keyTimes) {
		for _, indexes := range inner {
			all = append(all, slices.Concat([]int{index}, indexes))
		}
	}
	switch {
	case t == timeType:
		return keyTimes{nil}
	case ownJSON(t) && !nullable.IsOpt(t):
	case t.Kind() == reflect.Array:
		inner := timesIn(t.Elem())
		for i := range t.Len() {
			add(i, inner)
		}
	case t.Kind() == reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() || f.Anonymous {
				add(f.Index[0], timesIn(f.Type))
			}
		}
	}
	return all
}

// toUTC changes the times in the key that p points to.
func (all keyTimes) toUTC(p any) {
	for _, indexes := range all {
		v := reflect.ValueOf(p).Elem()
		for _, index := range indexes {
			if v.Kind() == reflect.Array {
				v = v.Index(index)
			} else {
				v = v.Field(index)
			}
		}
		t, _ := reflect.TypeAssert[*time.Time](v.Addr())
		*t = t.UTC()
	}
}
