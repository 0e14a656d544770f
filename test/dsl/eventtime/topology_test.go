// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type (
	stream = *kstream.KStream[string, string]
	table  = *ktable.KTable[string, string]
)

// A value is that of an input topic.
type value struct {
	Text string
	At   int64
}

func (v value) time() time.Time { return time.UnixMilli(v.At) }
func (v value) text() string    { return v.Text }

var results = topic.Of[string, string]("results")

func partitionOf(key string, partitions int32) int32 {
	return link.PartitionFor([]byte(key), partitions)
}

func (in *input) topic() topic.Topic[string, value] {
	t := topic.JSON[string, value](in.name)
	switch in.timing {
	case undeclared:
		return t
	case inTimestamps:
		return t.TimeFromTimestamps()
	default:
		return t.Time(value.time)
	}
}

func (r record) bytes() processor.Record[[]byte, []byte] {
	b := processor.Record[[]byte, []byte]{Key: []byte(r.key), Timestamp: r.timestamp}
	if r.text != "" {
		b.Value, _ = json.Marshal(value{r.text, r.at})
	}
	return b
}

// topology defines the scenario in the DSL. It calls work for each result.
func (s *scenario) topology(work func()) *processor.Topology {
	t := processor.NewTopology("app")
	s.result.stream(t).Peek(func(processor.Record[string, string]) { work() }).To(results)
	return t
}

func (s *step) stream(t *processor.Topology) stream {
	const length, wait = span * time.Millisecond, grace * time.Millisecond
	switch s.op {
	case streamOf:
		return kstream.From(t, s.input.topic()).MapValues(value.text)
	case updatesOf:
		return kstream.FromTable(s.from[0].table(t)).MapValues(func(row opt.V[string]) string { return row.Value })
	default:
	}
	in, orNone := s.from[0].stream(t), func(a string, b opt.V[string]) string { return pair(a, b.Value) }
	switch s.op {
	case filter:
		return in.Filter(func(_, text string) bool { return kept(text) })
	case rekey:
		return in.SelectKey(func(_, text string) string { return keyOf(text) }).Repartition(s.name)
	case merge:
		return in.Merge(s.from[1].stream(t))
	case joinTable:
		return in.JoinTable(s.from[1].table(t), pair)
	case leftJoinTable:
		return in.LeftJoinTable(s.from[1].table(t), orNone)
	case joinStream:
		return in.Join(s.name, s.from[1].stream(t), window.Within(length).Grace(wait), pair)
	case leftJoinStream:
		return in.LeftJoin(s.name, s.from[1].stream(t), window.Within(length).Grace(wait), orNone)
	case windows:
		rows := in.GroupByKey().Windowed(window.Tumbling(length).Grace(wait)).Emit(window.OnClose).Reduce(s.name, combined)
		return kstream.FromTable(rows).Map(func(k window.Key[string], row opt.V[string]) (string, string) {
			return fmt.Sprint(k.Key, "/", k.Start), row.Value
		})
	default:
		rows := in.GroupByKey().Sessions(window.Session(length).Grace(wait)).Emit(window.OnClose).Count(s.name)
		return kstream.FromTable(rows).Map(func(k window.SessionKey[string], row opt.V[int64]) (string, string) {
			return fmt.Sprint(k.Key, "/", k.Start), fmt.Sprint(row.Value)
		})
	}
}

func (s *step) table(t *processor.Topology) table {
	switch s.op {
	case tableOf:
		return ktable.From(t, s.name, s.input.topic()).MapValues(value.text)
	case toTable:
		return s.from[0].stream(t).ToTable(s.name)
	case reduce:
		return s.from[0].stream(t).GroupByKey().Reduce(s.name, combined)
	default:
		foreignKey := func(_, text string) string { return keyOf(text) }
		return s.from[0].table(t).JoinForeign(s.name, s.from[1].table(t), foreignKey, pair, ktable.Store(s.name+"-result"))
	}
}
