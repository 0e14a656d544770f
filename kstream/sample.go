// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
)

// Sample keeps about the given share of the records. share must be above 0 and at most 1. A hash of the timestamp and
// the encoded key and value decides, so the sample is the same after a crash, on every instance and in every run. A
// smaller sample is a subset of a larger one.
func (s *KStream[K, V]) Sample(share float64) *KStream[K, V] {
	return (*KStream[K, V])(flow.NewHandle(sample(s.end(), share)))
}

func sample(s *flow.Stream, share float64) *flow.Stream {
	keys, values := s.KeySerde("Sample"), flow.HashedValues(s.T, s.Values, s.Value, "Sample")
	return new(sampled(*s, "Sample", share, func(b []byte, r flow.Record) ([]byte, error) {
		b, err := appendUnlessNull(b, &keys, r.Key)
		if err != nil {
			return nil, err
		}
		return appendUnlessNull(binary.BigEndian.AppendUint64(b, uint64(r.Timestamp)), &values, r.Value)
	}))
}

// SampleBy is like [KStream.Sample], but hashes only an id. It keeps all records of about the given share of the ids,
// and the same ids in every stream. Ids are encoded by [serde.ForKey].
//
//	clicks.SampleBy(0.01, func(_ string, c Click) string { return c.Session })
func (s *KStream[K, V]) SampleBy[ID any](share float64, id func(K, V) ID) *KStream[K, V] {
	needFunction(s.end().T, "SampleBy", id != nil)
	ids := idSerde[ID](s.end().T, "SampleBy")
	return streamAt[K, V](sampled(*s.end(), "SampleBy", share, func(b []byte, r flow.Record) ([]byte, error) {
		x := id(*r.Key.(*K), *r.Value.(*V))
		if ids.IsNull != nil && ids.IsNull(x) {
			return b, nil
		}
		return ids.Append(b, x)
	}))
}

// sampleSalt makes the choice independent of the hashes that stores and sketches take of the same bytes.
const sampleSalt = "sample"

// sampled adds an operator that keeps or drops each record by a hash. The function encode appends the bytes to hash.
func sampled(s flow.Stream, what string, share float64, encode func([]byte, flow.Record) ([]byte, error)) flow.Stream {
	if !(share > 0 && share <= 1) {
		flow.Check(s.T, fmt.Errorf("%s: the share is %v, it must be above 0 and at most 1", what, share))
	}
	bound := uint64(share * (1 << 63))
	out := s.Then("sample", "", s.Types, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		buf := []byte(sampleSalt)
		return func(r flow.Record) error {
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
	return out.Like(s)
}

func appendUnlessNull(b []byte, s *serdecore.Untyped, v any) ([]byte, error) {
	if s.IsNull(v) {
		return b, nil
	}
	return s.Append(b, v)
}
