// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit/golden"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A vector is a script, and what Kafka Streams 4.3.1 answered to queries after it.
type vector struct {
	TopologyID string `json:"topology_id"`
	Steps      []struct {
		Pipe struct {
			Key   *string
			Value *string
			TS    int64
		}
	}
	Queries []vectorQuery
}

type vectorQuery struct {
	Op, Key, Prefix string
	KeyFrom         string `json:"key_from"`
	KeyTo           string `json:"key_to"`
	From, To        any    // keys, or ms
	Time            int64
	EarliestEnd     int64 `json:"earliest_session_end"`
	LatestStart     int64 `json:"latest_session_start"`
	Result          json.RawMessage
}

type vectorRow struct {
	Key        string
	Start, End int64
	Value      any
	TS         int64
}

// TestGoldenQueries holds queries against vectors recorded from Kafka Streams. GOLDEN_DIR names a folder with a
// folder "streams" of further ones.
func TestGoldenQueries(t *testing.T) {
	queries := func(name string) bool { return strings.HasPrefix(name, "query_") }
	golden.Vectors(t, "streams", queries, func(t *testing.T, v *vector) { v.run(t) })
}

// An asker answers the queries of a vector from a running application.
type asker func(context.Context, vectorQuery, ...query.Option) ([]vectorRow, error)

func (v *vector) run(t *testing.T) {
	top := processor.NewTopology("golden")
	in := topic.Of[string, opt.V[string]]("in")
	ask := goldenTables[v.TopologyID](top, in)
	i := start(t, top, millrace.Config{Partitions: 1})
	uncompacted := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("delete")}} // scripts have null keys
	if _, err := kadm.NewClient(i.client).AlterTopicConfigs(t.Context(), uncompacted, "in"); err != nil {
		t.Fatal(err)
	}
	var last int64
	records := topic.Of[opt.V[string], opt.V[string]]("in").Keys(opt.Serde(serde.String))
	for _, step := range v.Steps {
		_, last = i.put(t, records, orNull(step.Pipe.Key), orNull(step.Pipe.Value), step.Pipe.TS)
	}
	for n, q := range v.Queries {
		name := fmt.Sprintf("%d %s %s%s%s", n, q.Op, q.Key, q.KeyFrom, q.Prefix)
		options := []query.Option{query.After("in", 0, last)}
		if strings.HasPrefix(q.Op, "reverse") || strings.Contains(q.Op, "backward") {
			options = append(options, query.Backward())
		}
		got, err := ask(i.App)(t.Context(), q, options...)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		want := q.want(t)
		if strings.HasSuffix(q.Op, "keyrange") || strings.HasSuffix(q.Op, "all") { // as the vectors are
			slices.SortStableFunc(want, func(a, b vectorRow) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Start, b.Start)) })
		}
		for i := range want { // a vector leaves out what the query says
			want[i].Key = cmp.Or(want[i].Key, q.Key)
			if strings.HasPrefix(q.Op, "window") {
				want[i].End = want[i].Start + 10
			} else if strings.HasPrefix(q.Op, "session") {
				got[i].TS = 0
			}
			want[i].Value = fmt.Sprint(want[i].Value)
		}
		if diff := gocmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func orNull(text *string) opt.V[string] {
	if text == nil {
		return opt.None[string]()
	}
	return opt.Some(*text)
}

// want reads a result: one row, several, or null for none.
func (q *vectorQuery) want(t *testing.T) []vectorRow {
	var one *vectorRow
	var all []vectorRow
	if json.Unmarshal(q.Result, &all) == nil {
		return all
	}
	if err := json.Unmarshal(q.Result, &one); err != nil {
		t.Fatal(err)
	}
	one.Start = q.Time
	return []vectorRow{*one}
}

var goldenTables = map[string]func(*processor.Topology, topic.Topic[string, opt.V[string]]) func(*processor.App) asker{
	"query_kv": func(top *processor.Topology, _ topic.Topic[string, opt.V[string]]) func(*processor.App) asker {
		table := ktable.From(top, "st", topic.Of[string, string]("in"))
		return func(app *processor.App) asker { return keyValues(query.Table(app, table)) }
	},
	"query_window": func(top *processor.Topology, in topic.Topic[string, opt.V[string]]) func(*processor.App) asker {
		table := kstream.From(top, in).GroupByKey().Windowed(window.Tumbling(10*time.Millisecond).Grace(time.Second)).Count("st", ktable.Retention(2*time.Second))
		return func(app *processor.App) asker { return windows(query.Windows(app, table)) }
	},
	"query_session": func(top *processor.Topology, in topic.Topic[string, opt.V[string]]) func(*processor.App) asker {
		table := kstream.From(top, in).GroupByKey().Sessions(window.Session(5*time.Millisecond).Grace(time.Second)).
			Reduce("st", func(a, b opt.V[string]) opt.V[string] { return opt.Some(a.Or("null") + b.Or("null")) }, ktable.Retention(2*time.Second))
		return func(app *processor.App) asker { return sessions(query.Sessions(app, table)) }
	},
}

func keyValues(rows query.Rows[string, string]) asker {
	return func(ctx context.Context, q vectorQuery, options ...query.Option) ([]vectorRow, error) {
		all := rows.All(ctx, options...)
		switch q.Op {
		case "get":
			got, err := rows.GetAll(ctx, []string{q.Key}, options...)
			all = func(yield func(query.Row[string, string], error) bool) {
				for _, row := range got {
					yield(row, err)
				}
			}
			if err != nil {
				return nil, err
			}
		case "range", "reverseRange":
			all = rows.Range(ctx, bound(q.From), bound(q.To), options...)
		case "prefixScan":
			all = rows.Prefix(ctx, q.Prefix, options...)
		case "all", "reverseAll":
		default:
			return nil, fmt.Errorf("no query %q", q.Op)
		}
		return collect(all, func(k string) vectorRow { return vectorRow{Key: k} })
	}
}

// bound is an end of a range; null leaves it open.
func bound(key any) opt.V[string] {
	k, ok := key.(string)
	return opt.V[string]{Value: k, OK: ok}
}

func windows(rows query.WindowRows[string, int64]) asker {
	return func(ctx context.Context, q vectorQuery, options ...query.Option) ([]vectorRow, error) {
		ms := func(t any) time.Time { return time.UnixMilli(int64(t.(float64))) }
		var all iter.Seq2[query.Row[window.Key[string], int64], error]
		switch q.Op {
		case "window_fetch", "window_backward_fetch":
			all = rows.Fetch(ctx, q.Key, ms(q.From), ms(q.To), options...)
		case "window_fetch_single":
			all = rows.Fetch(ctx, q.Key, time.UnixMilli(q.Time), time.UnixMilli(q.Time), options...)
		case "window_fetch_keyrange":
			all = rows.Range(ctx, opt.Some(q.KeyFrom), opt.Some(q.KeyTo), ms(q.From), ms(q.To), options...)
		case "window_fetch_all":
			all = rows.Range(ctx, opt.None[string](), opt.None[string](), ms(q.From), ms(q.To), options...)
		default:
			return nil, fmt.Errorf("no query %q", q.Op)
		}
		return collect(all, func(k window.Key[string]) vectorRow { return vectorRow{Key: k.Key, Start: k.Start, End: k.End} })
	}
}

func sessions(rows query.SessionRows[string, opt.V[string]]) asker {
	return func(ctx context.Context, q vectorQuery, options ...query.Option) ([]vectorRow, error) {
		end, start := time.UnixMilli(q.EarliestEnd), time.UnixMilli(q.LatestStart)
		var all iter.Seq2[query.Row[window.SessionKey[string], opt.V[string]], error]
		switch q.Op {
		case "session_fetch", "session_backward_fetch":
			all = rows.Fetch(ctx, q.Key, time.Time{}, time.Time{}, options...)
		case "session_find", "session_backward_find":
			all = rows.Fetch(ctx, q.Key, end, start, options...)
		case "session_fetch_keyrange":
			all = rows.Range(ctx, opt.Some(q.KeyFrom), opt.Some(q.KeyTo), time.Time{}, time.Time{}, options...)
		case "session_find_keyrange":
			all = rows.Range(ctx, opt.Some(q.KeyFrom), opt.Some(q.KeyTo), end, start, options...)
		default:
			return nil, fmt.Errorf("no query %q", q.Op)
		}
		return collect(all, func(k window.SessionKey[string]) vectorRow { return vectorRow{Key: k.Key, Start: k.Start, End: k.End} })
	}
}

func collect[K, V any](all iter.Seq2[query.Row[K, V], error], key func(K) vectorRow) ([]vectorRow, error) {
	var rows []vectorRow
	for row, err := range all {
		if err != nil {
			return nil, err
		}
		r := key(row.Key)
		r.Value, r.TS = fmt.Sprint(row.Value), row.Timestamp
		rows = append(rows, r)
	}
	return rows, nil
}
