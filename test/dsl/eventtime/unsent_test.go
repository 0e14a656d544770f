// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	dsltable "github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/window"
)

// lookUp joins each record with the row of a key that is made of it.
func lookUp[K any](in stream, rows *ktable.KTable[K, string], key func(key string, at int64) K) {
	in.Process("keys", func(pc *processor.Context[K, string], r processor.Record[string, string]) error {
		return pc.Forward(processor.Record[K, string]{Key: key(keyOf(r.Value), r.Timestamp), Value: r.Value, Timestamp: r.Timestamp})
	}).Keys(serdeconv.Restore[K]((*dsltable.Table)(rows).Changes().Keys)).LeftJoinTable(rows, orNone, kstream.Named("keys")).
		SelectKey(func(K, string) string { return "k" }).To(results)
}

func TestAStreamMeetsTheRowsOfItsTimeInItsOwnAggregateThatSendsLater(t *testing.T) {
	same := func(key string, _ int64) string { return key }
	windowFrom := func(start func(at int64) int64) func(string, int64) window.Key[string] {
		return func(key string, at int64) window.Key[string] {
			return window.Key[string]{Key: key, Start: start(at), End: start(at) + span}
		}
	}
	for name, define := range map[string]func(in stream){
		"at commits": func(in stream) {
			lookUp(in, in.GroupByKey().Reduce("rows", combined, ktable.Emit(window.OnCommit)).MapValues(strings.ToUpper), same)
		},
		"at commits, with Expire": func(in stream) {
			lookUp(in, in.GroupByKey().Reduce("rows", combined, ktable.Emit(window.OnCommit), ktable.Expire(length)), same)
		},
		"windows": func(in stream) {
			rows := in.GroupByKey().Windowed(window.Tumbling(length).Grace(wait)).Emit(window.OnClose).Reduce("rows", combined)
			lookUp(in, rows, windowFrom(func(at int64) int64 { return at - at%span }))
		},
		"sliding windows": func(in stream) {
			rows := in.GroupByKey().Windowed(window.Sliding(length).Grace(wait)).Emit(window.OnClose).Reduce("rows", combined)
			lookUp(in, rows, windowFrom(func(at int64) int64 { return at - 4 }))
		},
		"sessions": func(in stream) {
			rows := in.GroupByKey().Sessions(window.Session(length/2).Grace(wait)).Emit(window.OnClose).Reduce("rows", combined)
			lookUp(in, rows, func(key string, at int64) window.SessionKey[string] {
				return window.SessionKey[string]{Key: key, Start: at - 5, End: at - 5}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			topology := func() *processor.Topology {
				top := processor.NewTopology("app")
				define(ordersOf(top))
				return top
			}
			d, rng := testdriver.Partitioned(t, topology(), 2), testkit.Rand(t)
			var input []record
			for i := range int64(200) {
				r := at(5*i, fmt.Sprint(i), 0)
				r.key = fmt.Sprint("k", rng.IntN(5))
				r.partition = partitionOf(r.key, 2)
				input = append(input, r)
				d.LoadBytes("orders", r.bytes())
			}
			d.Run()
			want := sorted(resultsOf(d))
			if !slices.ContainsFunc(want, func(line string) bool { return !strings.Contains(line, "&@") }) {
				t.Fatalf("no record meets a row: %v", want)
			}
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 2, "orders")
				for _, r := range input {
					s.write("orders", r)
				}
				s.start(topology())
				if diff := cmp.Diff(want, sorted(s.results())); diff != "" {
					t.Errorf("-driver +engine:\n%s", diff)
				}
			})
		})
	}
}
