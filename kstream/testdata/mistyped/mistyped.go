// SPDX-License-Identifier: Apache-2.0

// Package mistyped must not compile: each marked line has an option of the wrong type.
package mistyped

import (
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

func timeOf[V any](processor.Record[string, V], int64) int64 { return 0 }

func partitionOf[V any](string, V, int32) int32 { return 0 }

func isEmpty[V any](V) bool { return false }

func late[V any](*kstream.KStream[string, V]) {}

func value(_, v string) string { return v }

func name(m cep.Match[string]) string { return m.Pattern() }

func define(t *processor.Topology, words topic.Topic[string, string], p cep.Pattern[string], other cep.Pattern[int]) {
	s := kstream.From(t, words, kstream.Latest(), kstream.TimeBy(timeOf[string]))
	kstream.From(t, words, kstream.Latest(), kstream.TimeBy(timeOf[int])) // mistyped

	s.To(words, kstream.OnError(processor.DeadLetter("bad")), kstream.PartitionBy(partitionOf[string]))
	s.To(words, kstream.PartitionBy(partitionOf[int])) // mistyped

	g := s.GroupByKey()
	g.Count("n", ktable.Expire(time.Hour), ktable.Values(serde.Int64), ktable.DeleteIf(isEmpty[int64]))
	g.Count("n", ktable.Expire(time.Hour), ktable.Values(serde.String)) // mistyped
	g.Count("n", ktable.DeleteIf(isEmpty[int]))                         // mistyped

	rows := ktable.From(t, "rows", words, ktable.Versioned(time.Hour), ktable.Values(serde.String))
	ktable.From(t, "rows", words, ktable.Values(serde.Int64)) // mistyped

	rows.GroupBy("g", value, ktable.Keys(serde.String))
	rows.GroupBy("g", value, ktable.Keys(serde.Int64)) // mistyped

	cep.Detect(g, "p", p, name, cep.Limit(1), cep.Late(late[string]), cep.Drain("p", p))
	cep.Detect(g, "p", p, name, cep.Late(late[int]))   // mistyped
	cep.Detect(g, "p", p, name, cep.Drain("p", other)) // mistyped
}
