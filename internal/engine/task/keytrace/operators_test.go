// SPDX-License-Identifier: Apache-2.0

package keytrace_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

var (
	in    = topic.Of[string, string]("in")
	other = topic.Of[string, string]("other")
	out   = topic.Of[string, string]("out")
)

const ms = time.Millisecond

func byValue(_, v string) string { return v }

func concat(a, b string) string { return a + b }

func TestATraceShowsOnlyItsKeyAndWhatThatCauses(t *testing.T) {
	a := start(t, func(top *processor.Topology) {
		kept := kstream.From(top, in).Filter(func(_, v string) bool { return v != "" })
		kept.MapValues(strings.ToUpper).To(out)
		kept.GroupBy("by-value", byValue).Reduce("all", concat).To(other)
	})
	ann, tea := a.follow("ann"), a.follow("tea")
	a.send("in", "ann", "", 1)
	a.send("in", "bob", "tea", 2)
	a.send("in", "ann", "mug", 3)
	a.expect(ann, `
		# in@0
		source-0 >ann=@1
		filter-1 <ann=@1 (dropped: the filter has rejected it)
		# in@2
		source-0 >ann=mug@3
		filter-1 <ann=mug@3 >ann=mug@3
		map-values-2 <ann=mug@3 >ann=MUG@3
		sink-3 <ann=MUG@3 (written: to topic "out")
		select-key-4 <ann=mug@3 >mug*=mug@3
		sink-5 <mug*=mug@3 (written: to topic "app-by-value-repartition")`)
	a.expect(tea, `
		# in@1
		select-key-4 >tea=tea@2
		sink-5 <tea=tea@2 (written: to topic "app-by-value-repartition")
		# app-by-value-repartition@0
		source-6 >tea=tea@2
		reduce-7-all <tea=tea@2 >tea=tea@2
		sink-8 <tea=tea@2 (written: to topic "other")`)
}

func TestATraceExplainsFailuresAndNulls(t *testing.T) {
	a := start(t, func(top *processor.Topology) {
		kstream.From(top, topic.JSON[string, int]("in")).
			MapValues(func(v int) int { return 6 / v }).OnError(processor.Skip()).
			TryMapValues(func(int) (string, error) { return "", errors.New("sold out") }).OnError(processor.DeadLetter("letters").Retry(1, 0)).
			To(out)
	})
	trace := a.follow("ann", "null")
	for _, key := range []string{"ann", "bob"} {
		a.send("in", key, "0", 1)
		a.send("in", key, "2", 2)
	}
	a.expect(trace, `
		# in@0
		source-0 >ann=0@1
		map-values-1 <ann=0@1 (failed: panic at SITE: runtime error: integer divide by zero; the record is skipped)
		# in@1
		source-0 >ann=2@2
		map-values-1 <ann=2@2 >ann=3@2
		map-values-2 <ann=3@2 (failed: sold out; the record is tried again) (failed: sold out; the record goes to the dead-letter topic "letters")`)
	for want, r := range map[string]plan.Raw{
		"source-0 <null=3@3 (failed: the record has no key": {Value: []byte("3"), Timestamp: 3},
		"source-0 <ann={@4 (failed: decode the value":       {Key: []byte("ann"), Value: []byte("{"), Timestamp: 4},
		"source-0 <ann=@5 (failed: ":                        {Key: []byte("ann"), Timestamp: 5},
	} {
		a.sendRaw("in", r)
		if got, _ := trace.Take(); len(got) != 1 || !strings.HasPrefix(linesOf(got[0])[1], want) {
			t.Errorf("no passage begins with %s", want)
		}
	}
}

func TestATraceNamesTheWindowThatARecordHasMissed(t *testing.T) {
	type grouped = *kstream.Grouped[string, string]
	for _, c := range []struct {
		name  string
		build func(grouped)
		want  string
	}{
		{"tumbling", func(g grouped) { g.Windowed(window.Tumbling(10 * ms).Grace(2 * ms)).Count("n") }, `
			# in@1
			source-0 >ann=y@103
			count-1-n <ann=y@103 (late: its window has closed, so it is dropped [100 110] closes 112, now 125)`},
		{"hopping", func(g grouped) { g.Windowed(window.Hopping(30*ms, 10*ms).Grace(2 * ms)).Count("n") }, `
			# in@1
			source-0 >ann=y@103
			count-1-n <ann=y@103 (late: some of its windows have closed, and it counts only in the later ones [90 120] closes 122, now 125)`},
		{"sliding", func(g grouped) { g.Windowed(window.Sliding(10 * ms).Grace(2 * ms)).Count("n") }, `
			# in@1
			source-0 >ann=y@103
			count-1-n <ann=y@103 (late: all its windows have closed, so it is dropped [103 113] closes 116, now 125)`},
		{"session", func(g grouped) { g.Sessions(window.Session(10 * ms).Grace(2 * ms)).Count("n") }, `
			# in@1
			source-0 >ann=y@103
			count-1-n <ann=y@103 (late: its session has closed, so it is dropped [103 103] closes 116, now 125)`},
		{"side output", func(g grouped) {
			g.Windowed(window.Tumbling(10 * ms).Grace(2 * ms)).Late(func(late *kstream.KStream[string, string]) { late.To(out) }).Count("n")
		}, `
			# in@1
			source-0 >ann=y@103
			count-1-n <ann=y@103 (late: its window has closed, so it goes to the stream of late records [100 110] closes 112, now 125) >ann=y@103
			late-2 <ann=y@103 >ann=y@103
			sink-3 <ann=y@103 (written: to topic "out")`},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := start(t, func(top *processor.Topology) { c.build(kstream.From(top, in).GroupByKey()) })
			trace := a.follow("ann")
			a.send("in", "bob", "x", 125)
			a.send("in", "ann", "y", 103)
			a.expect(trace, c.want)
		})
	}
}

func TestATraceShowsResultsThatAreSentLater(t *testing.T) {
	counts := topic.Of[window.Key[string], int64]("out")
	for _, c := range []struct {
		name     string
		emit     window.EmitMode
		suppress bool
		want     string
	}{
		{"on close", window.OnClose, false, `
			# in@0
			source-0 >ann=x@1
			count-1-n <ann=x@1 (held: the operator sends results when event time makes them due)
			# in@2
			count-1-n >ann[0 10]=1@1
			sink-2 <ann[0 10]=1@1 (written: to topic "out")`},
		{"on commit", window.OnCommit, false, `
			# in@0
			source-0 >ann=x@1
			count-1-n <ann=x@1 (held: the operator sends results at a commit)
			# commit
			count-1-n >ann[0 10]=1@1
			sink-2 <ann[0 10]=1@1 (written: to topic "out")`},
		{"suppress", window.OnUpdate, true, `
			# in@0
			source-0 >ann=x@1
			count-1-n <ann=x@1 >ann[0 10]=1@1
			suppress-2-final <ann[0 10]=1@1 (held: the operator sends results when event time makes them due)
			# in@2
			suppress-2-final >ann[0 10]=1@1
			sink-3 <ann[0 10]=1@1 (written: to topic "out")`},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := start(t, func(top *processor.Topology) {
				table := kstream.From(top, in).GroupByKey().Windowed(window.Tumbling(10 * ms).Grace(0)).Emit(c.emit).Count("n")
				if c.suppress {
					table = table.Suppress("final", ktable.UntilWindowCloses())
				}
				table.To(counts)
			})
			trace := a.follow("ann")
			a.send("in", "ann", "x", 1)
			a.send("in", "bob", "x", 2)
			a.send("in", "bob", "x", 15)
			a.commit()
			a.expect(trace, c.want)
		})
	}
}

func TestATraceExplainsAJoinWithoutAPartner(t *testing.T) {
	for _, c := range []struct {
		name  string
		build func(*processor.Topology)
		want  string
	}{
		{"table", func(top *processor.Topology) {
			kstream.From(top, in).JoinTable(ktable.From(top, "rows", other), concat).To(out)
		}, `
			# in@0
			source-0 >ann=tea@10
			join-3 <ann=tea@10 (no-row: the table has no row for the key (store "rows")) (dropped: an inner join needs a row)`},
		{"left table", func(top *processor.Topology) {
			kstream.From(top, in).LeftJoinTable(ktable.From(top, "rows", other), func(v string, _ opt.V[string]) string { return v }).To(out)
		}, `
			# in@0
			source-0 >ann=tea@10
			left-join-3 <ann=tea@10 (no-row: the table has no row for the key (store "rows")) >ann=tea@10
			sink-4 <ann=tea@10 (written: to topic "out")`},
		{"global", func(top *processor.Topology) {
			kstream.From(top, in).JoinGlobal(ktable.Global(top, "rows", other), byValue, concat).To(out)
		}, `
			# in@0
			source-0 >ann=tea@10
			join-global-3 <ann=tea@10 (no-row: the global table "rows" has no row for the key "tea") (dropped: an inner join needs a row)`},
		{"tables", func(top *processor.Topology) {
			ktable.From(top, "lefts", in).Join(ktable.From(top, "rows", other), concat).To(out)
		}, `
			# in@0
			source-0 >ann=tea@10
			table-1-lefts <ann=tea@10 >ann=tea@10
			join-4 <ann=tea@10 (no-row: the other table has no row for the key)`},
		{"foreign key", func(top *processor.Topology) {
			ktable.From(top, "lefts", in).JoinForeign("fk", ktable.From(top, "rows", other), byValue, concat).To(out)
		}, `
			# in@0
			source-0 >ann=tea@10
			table-1-lefts <ann=tea@10 >ann=tea@10
			subscribe-11 <ann=tea@10 >tea*=(subscribes to this foreign key)@10
			sink-14 <tea*=(subscribes to this foreign key)@10 (written: to topic "app-fk-subscription-repartition")
			# app-fk-subscription-repartition@0
			source-4 >tea*=(subscribes to this foreign key)@10
			answer-5 <tea*=(subscribes to this foreign key)@10 (no-row: the other table has no row for this foreign key; a result follows when it gets one)
			# other@0
			answer-all-6 >ann=green@11
			sink-8 <ann=green@11 (written: to topic "app-fk-answer-repartition")
			# app-fk-answer-repartition@0
			source-9 >ann=green@11
			join-foreign-10-fk <ann=green@11 >ann=teagreen@11
			sink-15 <ann=teagreen@11 (written: to topic "out")
			subscribe-again-12 <ann=green@11 (no-result: the operator has sent nothing for it)`},
		{"streams", func(top *processor.Topology) {
			kstream.From(top, in).Join("both", kstream.From(top, other), window.Within(5*ms).Grace(ms), concat).To(out)
		}, `
			# in@0
			source-0 >ann=tea@10
			join-5-both <ann=tea@10 (no-row: the right stream has no record in its join window so far [5 15] closes 17, now 10)`},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := start(t, c.build)
			trace := a.follow("ann")
			a.send("in", "ann", "tea", 10)
			a.send("other", "tea", "green", 11)
			a.expect(trace, c.want)
		})
	}
}

func TestATraceContinuesAfterAConcurrentCall(t *testing.T) {
	a := start(t, func(top *processor.Topology) {
		kstream.From(top, in).SelectKey(byValue).MapValuesAsync(4, func(_ context.Context, _, v string) (string, error) {
			if v == "mug" {
				return "", errors.New("sold out")
			}
			return v + "!", nil
		}).OnError(processor.Skip()).To(out)
	})
	trace := a.follow("ann")
	a.send("in", "ann", "tea", 1)
	a.send("in", "bob", "tea", 2)
	a.send("in", "ann", "mug", 3)
	a.commit()
	a.expect(trace, `
		# in@0
		source-0 >ann=tea@1
		select-key-1 <ann=tea@1 >tea*=tea@1
		map-values-async-2 <tea*=tea@1 (held: the result follows when its call has ended)
		map-values-async-2 <tea*=tea@1 >tea*=tea!@1
		sink-3 <tea*=tea!@1 (written: to topic "out")
		# in@2
		source-0 >ann=mug@3
		select-key-1 <ann=mug@3 >mug*=mug@3
		map-values-async-2 <mug*=mug@3 (held: the result follows when its call has ended)
		map-values-async-2 <mug*=mug@3 (failed: sold out; the record is skipped)`)
}

func TestATraceShowsTheMatchesOfAPattern(t *testing.T) {
	is := func(want string) func(string) bool { return func(v string) bool { return v == want } }
	a := start(t, func(top *processor.Topology) {
		p := cep.Begin("first", is("a")).Next("second", is("b")).Within(time.Second)
		cep.Detect(kstream.From(top, in).GroupByKey(), "ab", p, cep.Match[string].Pattern, cep.Lateness(0)).To(out)
	})
	trace := a.follow("ann")
	a.send("in", "ann", "a", 1)
	a.send("in", "ann", "b", 2)
	a.expect(trace, `
		# in@0
		source-0 >ann=a@1
		detect-1-ab <ann=a@1 (no-result: it completes no match)
		# in@1
		source-0 >ann=b@2
		detect-1-ab <ann=b@2 >ann={"pattern":"ab","events":[{"stage":"first","timestamp":1,"value":"a"},{"stage":"second","timestamp":2,"value":"b"}]}@2
		flat-map-values-2 <ann={"pattern":"ab","events":[{"stage":"first","timestamp":1,"value":"a"},{"stage":"second","timestamp":2,"value":"b"}]}@2 >ann=ab@2
		sink-3 <ann=ab@2 (written: to topic "out")`)
}

func TestATraceOfNullShowsRecordsThatAreDroppedForTheirNullKey(t *testing.T) {
	a := start(t, func(top *processor.Topology) { kstream.From(top, in).GroupByKey().Count("n") })
	trace := a.follow("null")
	a.sendRaw("in", plan.Raw{Value: []byte("x"), Timestamp: 1})
	a.expect(trace, `
		# in@0
		source-0 <null=x@1 (dropped: null key)`)
}

func TestATraceExplainsDelayedRetries(t *testing.T) {
	a := start(t, func(top *processor.Topology) {
		kstream.From(top, in).TryMapValues(func(string) (string, error) { return "", errors.New("sold out") }).
			OnError(processor.Skip().RetryLater(time.Minute)).To(out)
	})
	trace := a.follow("ann")
	a.send("in", "ann", "tea", 1)
	a.send("in", "ann", "mug", 2)
	a.expect(trace, `
		# in@0
		source-0 >ann=tea@1
		map-values-1 <ann=tea@1 (failed: sold out; the record is retried later)
		# in@1
		source-0 >ann=mug@2
		map-values-1 <ann=mug@2 (held: it waits behind an earlier record of its key, which is retried later)`)
}
