// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// BenchmarkOverlap compares windows of an hour by a second with tumbling windows of a second, both emitted on close.
// The two have the same number of results: one per key and second. There are 1,000 records a second, so with 1,000 keys
// the time is that of a record and its result. The first hour is not measured.
func BenchmarkOverlap(b *testing.B) {
	for _, keys := range []int64{10, 100, 1000} {
		for _, size := range []time.Duration{time.Second, time.Minute, time.Hour} {
			b.Run(fmt.Sprintf("keys=%d/size=%v", keys, size), func(b *testing.B) {
				s := newSpeedTask(b, func(in, _ *kstream.KStream[int64, int64]) {
					in.GroupByKey().Windowed(window.Hopping(size, time.Second)).Emit(window.OnClose).Count("n").To(topic.Of[window.Key[int64], int64]("out"))
				})
				for s.keys = keys; s.at < size.Milliseconds()+10_000; {
					s.run(b, false)
				}
				for b.Loop() {
					s.run(b, false)
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/5000, "ns/record")
			})
		}
	}
}

// BenchmarkSliding counts in sliding windows that are emitted on close. Ten keys take turns, and a window holds the
// given number of a key's records. The time is that of a record and its two results.
func BenchmarkSliding(b *testing.B) {
	const keys = 10
	for _, records := range []int64{1, 2, 10, 30, 100, 1000, 3000, 10_000} {
		b.Run(fmt.Sprintf("records=%d", records), func(b *testing.B) {
			size := keys*records - keys/2
			s := newSpeedTask(b, func(in, _ *kstream.KStream[int64, int64]) {
				in.GroupByKey().Windowed(window.Sliding(time.Duration(size) * time.Second).Grace(time.Minute)).Emit(window.OnClose).Count("n").
					To(topic.Of[window.Key[int64], int64]("out"))
			})
			for s.keys, s.step, s.at = keys, 1000, size; s.at < 2*size+5000; {
				s.run(b, false)
			}
			for b.Loop() {
				s.run(b, false)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/5000, "ns/record")
		})
	}
}
