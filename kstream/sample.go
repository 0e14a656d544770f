// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/internal/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// Sample keeps about a share of the records, above 0 and up to 1. It chooses by a hash of the timestamp and of the encoded key
// and value, so a record has the same fate after a crash, on every instance and in every run. A smaller sample is a part of a
// larger one. The type parameter has the method compiled only where it is called.
func (s *KStream[K, V]) Sample[F interface{ float64 }](share F) *KStream[K, V] {
	keys, values := flow.KeySerde(s.end, "Sample"), flow.HashedValues(s.end.T, s.end.Values, "Sample")
	return sampled(s, "Sample", float64(share), func(b []byte, r processor.Record[K, V]) ([]byte, error) {
		b, err := appendUnlessNull(b, &keys, r.Key)
		if err != nil {
			return nil, err
		}
		return appendUnlessNull(binary.BigEndian.AppendUint64(b, uint64(r.Timestamp)), &values, r.Value)
	})
}

// SampleBy is [KStream.Sample] by a hash of an id alone: it keeps all records of about a share of the ids, the same ids in every
// stream. They are encoded as keys of their type are.
//
//	clicks.SampleBy(0.01, func(_ string, c Click) string { return c.Session })
func (s *KStream[K, V]) SampleBy[ID any](share float64, id func(K, V) ID) *KStream[K, V] {
	needFunction(s.end.T, "SampleBy", id != nil)
	ids := idSerde[ID](s.end.T, "SampleBy")
	return sampled(s, "SampleBy", share, func(b []byte, r processor.Record[K, V]) ([]byte, error) {
		return appendUnlessNull(b, &ids, id(r.Key, r.Value))
	})
}

// sampleSalt makes the choice independent of the hashes that stores and sketches take of the same bytes.
const sampleSalt = "sample"

// sampled adds a step that keeps records by the hash of the bytes that encode appends.
func sampled[K, V any](s *KStream[K, V], what string, share float64, encode func([]byte, processor.Record[K, V]) ([]byte, error)) *KStream[K, V] {
	if !(share > 0 && share <= 1) {
		flow.Check(s.end.T, fmt.Errorf("%s: the share is %v, it must be above 0 and at most 1", what, share))
	}
	bound := uint64(share * (1 << 63))
	out := flow.Then(s.end, "sample", "", func(env plan.Env, n *plan.Node, next flow.Next[K, V]) flow.Next[K, V] {
		buf := []byte(sampleSalt)
		return func(r processor.Record[K, V]) error {
			b, err := encode(buf[:len(sampleSalt)], r)
			if err != nil {
				return unencoded(env, n, err)
			}
			if buf = b; xxhash.Sum64(b)>>1 >= bound {
				return nil
			}
			return next(r)
		}
	})
	return of(flow.Same(out, s.end))
}

func appendUnlessNull[T any](b []byte, s *serde.Serde[T], v T) ([]byte, error) {
	if s.IsNull != nil && s.IsNull(v) {
		return b, nil
	}
	return s.Append(b, v)
}
