// SPDX-License-Identifier: Apache-2.0

package lossless

import (
	"math"
	"reflect"
	"time"
)

// A path identifies a place in a value: it is the FNV-1a hash of the field names, indexes and map keys that lead there.
// Paths are stored, so their computation must not change. A field is hashed by its name and not by its position, so
// stored paths stay valid when a struct gains fields.

const (
	rootPath = 14695981039346656037
	fnvPrime = 1099511628211
)

func byName(path uint64, name string) uint64 {
	for i := range len(name) {
		path = (path ^ uint64(name[i])) * fnvPrime
	}
	return (path ^ 0xff) * fnvPrime
}

func byNumber(path, n uint64) uint64 {
	for shift := 56; shift >= 0; shift -= 8 {
		path = (path ^ n>>shift&0xff) * fnvPrime
	}
	return path
}

// byKey extends a path to the entry of a map. A key that is a time is hashed by its instant, regardless of zone.
func byKey(path uint64, key reflect.Value) uint64 {
	switch {
	case key.Kind() == reflect.String:
		return byName(path, key.String())
	case key.CanInt():
		return byNumber(path, uint64(key.Int()))
	case key.CanUint():
		return byNumber(path, key.Uint())
	case key.CanFloat():
		return byNumber(path, math.Float64bits(key.Float()))
	case key.Kind() == reflect.Bool && key.Bool():
		return byNumber(path, 1)
	case key.Kind() == reflect.Bool:
		return byNumber(path, 0)
	case key.Type() == reflect.TypeFor[time.Time]() && key.CanInterface():
		t, _ := reflect.TypeAssert[time.Time](key)
		return byNumber(byNumber(path, uint64(t.Unix())), uint64(t.Nanosecond()))
	case key.Kind() == reflect.Array:
		for i := range key.Len() {
			path = byKey(path, key.Index(i))
		}
	case key.Kind() == reflect.Struct:
		for i := range key.NumField() {
			path = byKey(path, key.Field(i))
		}
	}
	return path
}
