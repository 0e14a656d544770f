// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func TestHeadersStayInTheFetchUnlessTheProgramSeesThemWithoutACopy(t *testing.T) {
	type record = processor.Record[string, string]
	out, counts := textTopic("out"), topic.Of[string, int64]("out")
	all, first := func(_, _ string) bool { return true }, func(a, _ string) string { return a }
	try := func(v string) (string, error) { return v, nil }
	for name, c := range map[string]struct {
		borrowed bool
		build    func(in, other textStream)
	}{
		"filter and maps": {true, func(in, _ textStream) { in.Filter(all).MapValuesWithKey(first).TryMapValues(try).To(out) }},
		"split and merge": {true, func(in, other textStream) { in.Split(all)[0].Merge(other).To(out) }},
		"count":           {true, func(in, _ textStream) { in.GroupByKey().Count("n").To(counts) }},
		"closed windows": {true, func(in, _ textStream) {
			kstream.FromTable(in.GroupByKey().Windowed(window.Tumbling(time.Hour)).Emit(window.OnClose).Count("n"))
		}},
		"a table":           {true, func(in, _ textStream) { in.ToTable("t").Filter(all).To(out) }},
		"a join with it":    {true, func(in, other textStream) { in.JoinTable(other.ToTable("t"), first).To(out) }},
		"a join of streams": {true, func(in, other textStream) { in.Join("j", other, window.Within(time.Second), first).To(out) }},

		"foreach, which gets copies": {true, func(in, _ textStream) { in.Foreach(func(record) {}) }},
		"suppress, which does too": {true, func(in, _ textStream) {
			in.GroupByKey().Count("n").Suppress("s", ktable.UntilTimeLimit(time.Hour))
		}},

		"a filter by headers": {false, func(in, _ textStream) {
			in.FilterWithHeaders(func(_, _ string, _ processor.Headers) bool { return true }).To(out)
		}},
		"a map of headers behind a count": {false, func(in, _ textStream) {
			kstream.FromTable(in.GroupByKey().Count("n")).MapHeaders(func(_ string, _ opt.V[int64], h processor.Headers) processor.Headers { return h })
		}},
		"a map with headers beside a sink": {false, func(in, _ textStream) {
			in.To(out)
			in.MapValuesWithHeaders(func(_, v string, _ processor.Headers) string { return v })
		}},
		"a topic by the record": {false, func(in, _ textStream) { in.ToChosen(func(record) string { return "out" }) }},
		"a later retry": {false, func(in, _ textStream) {
			in.TryMapValues(try).OnError(processor.Fail().RetryLater(time.Second).StoredIn("r"))
		}},
		"a concurrent step before foreach": {false, func(in, _ textStream) {
			in.MapValuesAsync(2, func(_ context.Context, _, v string) (string, error) { return v, nil }).Foreach(func(record) {})
		}},
	} {
		if s, _ := textTask(t, c.build); s.task.Inputs().Of("in").BorrowsHeaders() != c.borrowed {
			t.Errorf("%s: want the headers borrowed: %t", name, c.borrowed)
		}
	}
}

func TestHeadersThatASourceShowsToTheProgramAreNotBorrowed(t *testing.T) {
	for name, option := range map[string]kstream.SourceOption{
		"Only":   kstream.Only(func(string, processor.Headers) bool { return true }),
		"TimeBy": kstream.TimeBy(func(processor.Record[string, string], int64) int64 { return 0 }),
	} {
		top := processor.NewTopology("speed")
		if name == "Only" { // one such source of a topic is enough
			kstream.From(top, textTopic("in")).To(textTopic("out"))
		}
		kstream.From(top, textTopic("in"), option).To(textTopic("out"))
		if speedTaskOf(t, top).task.Inputs().Of("in").BorrowsHeaders() {
			t.Errorf("%s sees headers that are borrowed", name)
		}
	}
}
