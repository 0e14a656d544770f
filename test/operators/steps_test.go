// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"encoding/binary"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/processor"
)

// firsts computes the first n clicks of each group.
func firsts(n int, group func(record) string) func(clicks, _ []record) []result {
	return func(clicks, _ []record) (list []result) {
		seen := map[string]int{}
		for _, r := range clicks {
			if seen[group(r)]++; seen[group(r)] <= n {
				list = append(list, same(r))
			}
		}
		return list
	}
}

// half computes a sample of one half, by the bytes that are hashed.
func half(hashed func(record) []byte) func(clicks, _ []record) []result {
	return each(func(r record) []result {
		if xxhash.Sum64String("sample"+string(hashed(r))) >= 1<<63 {
			return nil
		}
		return []result{same(r)}
	})
}

func stepOperations() []operation {
	return []operation{
		{"drop-duplicates", inOrder, func(in inputs) texts {
			return in.clicks.DropDuplicates("seen-ids", time.Hour, func(_ string, v int64) int64 { return v % 5 }).MapValues(text)
		}, firsts(1, func(r record) string { return name(name(r.key, r.value%5), r.at/hour) })},
		{"throttle", inOrder, func(in inputs) texts {
			return in.clicks.Throttle("throttled", 2, time.Minute).MapValues(text)
		}, firsts(2, func(r record) string { return name(r.key, r.at/(60*second)) })},
		{"sample", inOrder, func(in inputs) texts { return in.clicks.Sample(0.5).MapValues(text) }, half(func(r record) []byte {
			return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(r.key), uint64(r.at)), uint64(r.value))
		})},
		{"sample-by", inOrder, func(in inputs) texts {
			return in.clicks.SampleBy(0.5, func(k string, _ int64) string { return k }).MapValues(text)
		}, half(func(r record) []byte { return []byte(r.key) })},
		{"headers", inOrder, func(in inputs) texts {
			return in.clicks.
				MapHeaders(func(k string, v int64, h processor.Headers) processor.Headers {
					return h.With(parity(k, v), []byte(text(v)))
				}).
				Repartition("with-headers").
				FilterWithHeaders(func(_ string, _ int64, h processor.Headers) bool { return h.Text("odd") == "" }).
				MapValuesWithHeaders(func(_ string, _ int64, h processor.Headers) string { return h.Text("even") })
		}, each(evens)},
	}
}
