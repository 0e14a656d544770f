// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"testing"
	"time"
	"unsafe"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func TestOnlyABatchThatIsGivenIsNotCopied(t *testing.T) {
	var key, value *byte
	s, _ := textTask(t, func(in, _ textStream) {
		in.Filter(func(k, v string) bool {
			key, value = unsafe.StringData(k), unsafe.StringData(v)
			return true
		}).To(textTopic("out"))
	})
	for _, given := range []bool{false, true, false} {
		r := plan.Raw{Key: []byte("key"), Value: []byte("value")}
		if err := s.task.Offer("in", []plan.Raw{r}); err != nil {
			t.Fatal(err)
		}
		if given {
			s.task.Input("in").GiveBytes()
		}
		if n, err := s.task.Run(1, 1); n != 1 || err != nil || (key == &r.Key[0]) != given || (value == &r.Value[0]) != given {
			t.Fatalf("given: %t, but the filter got the fetch's key: %t, its value: %t; %d records, %v", given, key == &r.Key[0], value == &r.Value[0], n, err)
		}
	}
}

// wantsBytes reports whether the source of some steps has a use for the memory of fetches.
func wantsBytes[K, V any](t *testing.T, build func(in *kstream.KStream[K, V], out topic.Topic[K, V])) bool {
	top := processor.NewTopology("speed")
	build(kstream.From(top, topic.Of[K, V]("in")), topic.Of[K, V]("out"))
	return speedTaskOf(t, top).task.Input("in").WantsBytes()
}

func passed[K, V any](in *kstream.KStream[K, V], out topic.Topic[K, V]) { in.To(out) }

func filtered[K, V any](p processor.Policy) func(*kstream.KStream[K, V], topic.Topic[K, V]) {
	return func(in *kstream.KStream[K, V], out topic.Topic[K, V]) {
		in.Filter(func(K, V) bool { return true }).OnError(p).To(out)
	}
}

func TestFetchesAreGivenUnlessAStepKeepsValuesOrNeedsThemUnchanged(t *testing.T) {
	type out = topic.Topic[string, string]
	letters, later := processor.DeadLetter("letters"), processor.Fail().RetryLater(time.Second)
	for name, c := range map[string]struct{ got, want bool }{
		"text":    {wantsBytes(t, passed[string, string]), true},
		"bytes":   {wantsBytes(t, passed[[]byte, []byte]), true},
		"numbers": {wantsBytes(t, passed[string, int64]), false},
		"a sum": {wantsBytes(t, func(in textStream, _ out) {
			in.GroupByKey().Aggregate("n", agg.Sum(func(v string) int { return len(v) }))
		}), true},
		"a count, which copies nothing": {wantsBytes(t, func(in textStream, _ out) { in.GroupByKey().Count("n") }), false},
		"a store":                       {wantsBytes(t, func(in textStream, _ out) { in.ToTable("t") }), false},
		"foreach":                       {wantsBytes(t, func(in textStream, _ out) { in.Foreach(func(processor.Record[string, string]) {}) }), false},
		"text with dead letters":        {wantsBytes(t, filtered[string, string](letters)), true},
		"bytes that are skipped":        {wantsBytes(t, filtered[string, []byte](processor.Skip())), true},
		"bytes with dead letters":       {wantsBytes(t, filtered[string, []byte](letters)), false},
		"such keys":                     {wantsBytes(t, filtered[[]byte, string](letters)), false},
		"bytes with a later retry": {wantsBytes(t, func(in *kstream.KStream[string, []byte], _ topic.Topic[string, []byte]) {
			in.MapValues(func([]byte) int64 { return 1 }).TryMapValues(func(n int64) (int64, error) { return n, nil }).OnError(later.StoredIn("r"))
		}), false},
	} {
		if c.got != c.want {
			t.Errorf("%s: the source wants the bytes of fetches: %t", name, c.got)
		}
	}
}
