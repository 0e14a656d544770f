// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/engine/kafkaio"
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
	return kafkaio.PartitionFor([]byte(key), partitions)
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
	switch {
	case r.text == "":
	case r.plain:
		b.Value = []byte(r.text)
	default:
		b.Value, _ = json.Marshal(value{r.text, r.at})
	}
	return b
}

// topology defines the scenario in the DSL. It calls work for each result.
func (s *scenario) topology(work func()) *processor.Topology {
	b := builder{processor.NewTopology("app"), map[*step]stream{}, map[*step]table{}}
	b.stream(s.result).Peek(func(processor.Record[string, string]) { work() }).To(results)
	return b.t
}

// A builder defines each step once, however many read it.
type builder struct {
	t       *processor.Topology
	streams map[*step]stream
	tables  map[*step]table
}

func (b builder) stream(s *step) stream {
	if b.streams[s] == nil {
		b.streams[s] = b.newStream(s)
	}
	return b.streams[s]
}

func (b builder) table(s *step) table {
	if b.tables[s] == nil {
		b.tables[s] = b.newTable(s)
	}
	return b.tables[s]
}

const length, wait = span * time.Millisecond, grace * time.Millisecond

func orNone(a string, b opt.V[string]) string { return pair(a, b.Value) }

func changesOf(rows table) stream {
	return kstream.FromTable(rows).MapValues(func(row opt.V[string]) string { return row.Value })
}

func (b builder) newStream(s *step) stream {
	switch s.op {
	case streamOf:
		return kstream.From(b.t, s.input.topic()).MapValues(value.text)
	case updatesOf:
		return changesOf(b.table(s.from[0]))
	default:
	}
	switch in := b.stream(s.from[0]); s.op {
	case filter:
		return in.Filter(func(_, text string) bool { return kept(text) })
	case rekey:
		return in.SelectKey(func(_, text string) string { return keyOf(text) }).Repartition(s.name)
	case merge:
		return in.Merge(b.stream(s.from[1]))
	case joinTable:
		return in.JoinTable(b.table(s.from[1]), pair)
	case leftJoinTable:
		return in.LeftJoinTable(b.table(s.from[1]), orNone)
	case joinStream:
		return in.Join(s.name, b.stream(s.from[1]), window.Within(length).Grace(wait), pair)
	case firstOnly:
		return in.DropDuplicates(s.name, length, func(_, text string) string { return keyOf(text) }, kstream.PassLate())
	case through:
		for _, from := range s.from {
			b.stream(from).SelectKey(func(_, text string) string { return keyOf(text) }).To(topic.Of[string, string](s.name))
		}
		return kstream.From(b.t, topic.Of[string, string](s.name))
	case throttle:
		return in.Throttle(s.name, 2, length)
	case passOn:
		return shifted(in, s.name, 0)
	case timed:
		return withTimers(in, s.name)
	case backdated:
		return shifted(in, s.name, -100*span)
	case slow:
		return concurrently(in)
	case own:
		return withStreamTime(in, s.name)
	case ownByNewKey:
		return withStreamTime(in.SelectKey(func(_, text string) string { return keyOf(text + "!") }), s.name)
	case byHand:
		in.To(topic.Of[string, string](s.name), kstream.PartitionBy(func(_, text string, n int32) int32 { return partitionOf(text, n) }))
		return kstream.From(b.t, topic.Of[string, string](s.name))
	case tumblingTallies, hoppingTallies:
		return tallied(s, in)
	case suppressedTumbling, suppressedHopping:
		return talliedAndSuppressed(s, in)
	default:
		return b.waiting(s, in)
	}
}

// withStreamTime adds a step of the program's own whose results depend on the order and the partition of its records.
func withStreamTime(in stream, name string) stream {
	return in.ProcessValues(name, func(pc *processor.Context[string, string], r processor.Record[string, string]) error {
		now, _ := pc.StreamTime()
		r.Value = fmt.Sprint(r.Value, "@", now-epoch)
		return pc.Forward(r)
	})
}

// shifted adds a step of the program's own that moves timestamps.
func shifted(in stream, name string, by int64) stream {
	return in.ProcessValues(name, func(pc *processor.Context[string, string], r processor.Record[string, string]) error {
		r.Timestamp += by
		return pc.Forward(r)
	})
}

// waiting defines a step whose results wait for time.
func (b builder) waiting(s *step, in stream) stream {
	tumbling := in.GroupByKey().Windowed(window.Tumbling(length).Grace(wait))
	switch s.op {
	case leftJoinStream:
		return in.LeftJoin(s.name, b.stream(s.from[1]), window.Within(length).Grace(wait), orNone)
	case joinWithGrace:
		rows := ktable.FromWith(b.t, s.from[1].name, s.from[1].input.topic(), ktable.Versioned(length)).MapValues(value.text)
		return in.LeftJoinTable(rows, orNone, kstream.Named(s.name), kstream.Grace(wait))
	case windows:
		return closed(s, tumbling.Emit(window.OnClose).Reduce(s.name, combined))
	case counts:
		return closed(s, tumbling.Emit(window.OnClose).Fold(s.name, func(n opt.V[string], _ string) opt.V[string] {
			count, _ := strconv.Atoi(n.Value)
			return opt.Some(strconv.Itoa(count + 1))
		}))
	case suppressed:
		return closed(s, tumbling.Reduce(s.name, combined).Suppress(s.name+"-held", ktable.UntilWindowCloses()))
	case sliding:
		return closed(s, in.GroupByKey().Windowed(window.Sliding(length).Grace(wait)).Emit(window.OnClose).Reduce(s.name, combined))
	case heldBack:
		return changesOf(in.ToTable(s.name).Suppress(s.name+"-held", ktable.UntilTimeLimit(length)))
	case countWindows:
		rows := in.GroupByKey().CountWindows(window.Count(3).OrAfter(length)).Emit(window.OnClose).Reduce(s.name, combined)
		return kstream.FromTable(rows).Map(func(k window.CountKey[string], row opt.V[string]) (string, string) { return k.Key, row.Value }).Repartition(s.name)
	case pattern:
		p := cep.Begin("first", kept).NotFollowedBy("second", func(text string) bool { return !kept(text) }).Within(length)
		return cep.Detect(in.GroupByKey(), s.name, p, func(m cep.Match[string]) string { return m.Of("first")[0] }, cep.Lateness(wait))
	default:
		rows := in.GroupByKey().Sessions(window.Session(length).Grace(wait)).Emit(window.OnClose).Count(s.name)
		return kstream.FromTable(rows).Map(func(k window.SessionKey[string], row opt.V[int64]) (string, string) {
			return fmt.Sprint(k.Key, "/", k.Start), fmt.Sprint(row.Value)
		}).Repartition(s.name)
	}
}

// closed returns the results of windows, each in the partition of its new key.
func closed(s *step, rows *ktable.KTable[window.Key[string], string]) stream {
	return kstream.FromTable(rows).Map(func(k window.Key[string], row opt.V[string]) (string, string) {
		return fmt.Sprint(k.Key, "/", k.Start), row.Value
	}).Repartition(s.name)
}

func (b builder) newTable(s *step) table {
	foreignKey := func(_, text string) string { return keyOf(text) }
	switch s.op {
	case tableOf:
		return ktable.From(b.t, s.name, s.input.topic()).MapValues(value.text)
	case toTable:
		return b.stream(s.from[0]).ToTable(s.name)
	case joinTables:
		return b.table(s.from[0]).Join(b.table(s.from[1]), pair)
	case expiring:
		return b.stream(s.from[0]).ToTable(s.name, ktable.Expire(2*length))
	case reduce:
		return b.stream(s.from[0]).GroupByKey().Reduce(s.name, combined)
	case leftJoinForeign:
		return b.table(s.from[0]).LeftJoinForeign(s.name, b.table(s.from[1]), foreignKey, orNone, ktable.Store(s.name+"-result"))
	default:
		return b.table(s.from[0]).JoinForeign(s.name, b.table(s.from[1]), foreignKey, pair, ktable.Store(s.name+"-result"))
	}
}
