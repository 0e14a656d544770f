// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

func TestSiblingBranchesKeepTheirHeaders(t *testing.T) {
	type headers = processor.Headers
	d := testdriver.New(t, topology(func(s stream) stream {
		s.MapHeaders(func(_, _ string, h headers) headers { return append(h, named("x")...) }).To(out)
		s.MapHeaders(func(_, _ string, h headers) headers { return append(h, named("y")...) }).To(out)
		s.MapHeaders(func(_, _ string, h headers) headers { return h.With("name", []byte("z")) }).To(out)
		s.MapHeaders(func(_, _ string, h headers) headers { return h.Without("name") }).To(out)
		return s
	}))
	d.Pipe(in, record{Headers: slices.Grow(append(named("a"), named("b")...), 4)})
	equal(t, "headers", headersWritten(d), "abx aby z - ab")
}

// headersWritten returns a word per result: the values of its headers.
func headersWritten(d *testdriver.Driver) string {
	var words []string
	for r, ok := d.ReadBytes("out"); ok; r, ok = d.ReadBytes("out") {
		word := "-"
		for _, h := range r.Headers {
			word = strings.TrimPrefix(word, "-") + string(h.Value)
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// The expected headers are those of Kafka Streams 4.4.0 in its TopologyTestDriver, with either dsl.store.format.
func TestHeadersPassAsInKafkaStreams(t *testing.T) {
	other := topic.Of[string, string]("other")
	windows := topic.Of[window.Key[string], string]("out")
	for _, tt := range []struct {
		name, want string
		build      func(top *processor.Topology, s stream)
	}{
		{"sliding, on close", "c c d e e", func(_ *processor.Topology, s stream) {
			s.GroupByKey().Windowed(window.Sliding(10*ms).Grace(0)).Emit(window.OnClose).Reduce("n", value).To(windows)
		}},
		{"groups of a table", "a b b c c d d e e", func(_ *processor.Topology, s stream) {
			s.ToTable("t").GroupBy("by", value).Reduce("n", value, value).To(out)
		}},
		{"cogroup", "a b c d e", func(_ *processor.Topology, s stream) {
			s.GroupByKey().Cogroup(value).Aggregate("n", func() string { return "" }).To(out)
		}},
		{"outer join of streams", "a b k k e", func(top *processor.Topology, s stream) {
			s.OuterJoin("j", kstream.From(top, other), window.Within(10*ms).Grace(0), func(_, _ opt.V[string]) string { return "" }).To(out)
		}},
		{"join with grace", "a b c d", func(top *processor.Topology, s stream) {
			s.JoinTable(ktable.FromWith(top, "o", other, ktable.Versioned(time.Hour)), value, kstream.Named("j"), kstream.Grace(10*ms)).To(out)
		}},
		{"join of tables", "a b c d k e", func(top *processor.Topology, s stream) {
			s.ToTable("t").Join(ktable.From(top, "o", other), value).To(out)
		}},
		{"join by foreign key", "a b c d k e", func(top *processor.Topology, s stream) {
			s.ToTable("t").JoinForeign("j", ktable.From(top, "o", other), func(k, _ string) string { return k }, value).To(out)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			top := processor.NewTopology("app")
			tt.build(top, kstream.From(top, in))
			d := testdriver.New(t, top)
			for i, name := range strings.Fields("j a b c d k e") {
				r := record{Key: "k", Value: name, Timestamp: []int64{1, 1, 2, 30, 31, 60, 90}[i], Headers: named(name)}
				if name < "j" {
					d.Pipe(in, r)
				} else if strings.Contains(tt.name, "join") {
					d.Pipe(other, r)
				}
			}
			equal(t, "headers", headersWritten(d), tt.want)
		})
	}
}
