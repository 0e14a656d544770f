// SPDX-License-Identifier: Apache-2.0

package agg

import (
	"reflect"
	"sync"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/serde"
)

// valueSerdes and keySerdes hold a *serde.Serde for each type of ranked values and keys, because finding one takes
// microseconds.
var valueSerdes, keySerdes sync.Map

func serdeOf[V any]() (*serde.Serde[V], error) { return cachedSerde(&valueSerdes, losslessSerde[V]) }

func keySerdeOf[K any]() (*serde.Serde[K], error) { return cachedSerde(&keySerdes, serde.ForKey[K]) }

func losslessSerde[V any]() (serde.Serde[V], error) {
	s, err := serde.For[V]()
	if err != nil {
		return s, err
	}
	s = serdeconv.Lossless(s)
	return s, s.Err
}

func cachedSerde[T any](cache *sync.Map, find func() (serde.Serde[T], error)) (*serde.Serde[T], error) {
	if s, ok := cache.Load(reflect.TypeFor[T]()); ok {
		return s.(*serde.Serde[T]), nil
	}
	s, err := find()
	if err == nil {
		cache.Store(reflect.TypeFor[T](), &s)
	}
	return &s, err
}
