// SPDX-License-Identifier: Apache-2.0

package trial_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/registry"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/schema"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/trial"
	"github.com/millrace/millrace/window"
)

func hasNote(report trial.Report, text string) bool {
	return slices.ContainsFunc(report.Notes, func(note string) bool { return strings.Contains(note, text) })
}

func TestCallsAreMadeOnlyIfAllowed(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	topology := func() *processor.Topology {
		t, orders := s.source()
		cents := orders.MapValues(func(o order) int64 { return o.Cents })
		cents.To(s.numbers("cents"))
		cents.MapValuesAsync(4, func(_ context.Context, _ string, cents int64) (int64, error) {
			s.effects.Add(1)
			return cents, nil
		}).To(s.numbers("charged"))
		return t
	}
	s.produce(50)
	s.deploy(topology(), processor.End{})
	tried := topology()
	if report := s.wantNoDifference(tried, trial.Options{}); s.effects.Load() != 50 || s.result(report, "charged").Skipped == "" || s.result(report, "cents").Equal != 50 {
		t.Errorf("%d calls, want only the deployed 50, and one topic compared:\n%v", s.effects.Load(), report)
	}
	if report := s.wantNoDifference(tried, trial.Options{Calls: true}); s.effects.Load() != 100 || s.result(report, "charged").Equal != 50 {
		t.Errorf("%d calls, want 100, and both topics compared:\n%v", s.effects.Load(), report)
	}
	s.produce(1)
	if s.deploy(tried, processor.End{}); s.effects.Load() != 101 {
		t.Errorf("%d calls, want 101: the topology is still muted after its trials", s.effects.Load())
	}
}

func TestAProcessorSeesOriginalOffsetsAndKnowsOfTheTrial(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	topology := func() *processor.Topology {
		t := processor.NewTopology(s.app)
		kstream.FromPattern(t, topic.Matching[string, string](`.*\.events-.*`)).
			Process("offsets", func(pc *processor.Context[string, int64], r processor.Record[string, string]) error {
				if !pc.InTrial() || !t.InTrial() {
					s.effects.Add(1)
				}
				pc.EveryWallTime(time.Hour, func(int64) error { return nil })
				from, _ := pc.Origin()
				return pc.Forward(processor.Record[string, int64]{Key: r.Value + string(from.Headers[0].Value), Value: from.Offset, Timestamp: r.Timestamp})
			}).To(s.numbers("offsets"))
		return t
	}
	must(s.admin.CreateTopics(t.Context(), 1, 1, nil, s.name("events-a"), s.name("events-b")))
	writer := must(kgo.NewClient(kgo.SeedBrokers(s.cfg.Brokers...), kgo.TransactionalID(s.app+"-writer")))
	defer writer.Close()
	for i := range 12 {
		must(0, writer.BeginTransaction())
		for _, name := range []string{"events-a", "events-a", "events-b"} {
			record := &kgo.Record{Topic: s.name(name), Key: []byte("k"), Value: fmt.Append(nil, i), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(name)}}}
			must(writer.ProduceSync(t.Context(), record).First())
		}
		must(0, writer.EndTransaction(t.Context(), i%3 > 0))
	}
	s.deploy(topology(), processor.End{})
	if report := s.wantNoDifference(topology(), trial.Options{}); s.result(report, "offsets").Equal != 24 || s.effects.Load() != 24 || !hasNote(report, "wall-clock") {
		t.Errorf("%d effects, want 24 equal rows, the deployed 24 effects, and a note on the timer:\n%v", s.effects.Load(), report)
	}
}

func TestGlobalTablesChosenTopicsOwnOutputAndDeadLettersReplay(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	s.cfg.Engine.OnDecodeError = processor.DeadLetter(s.name("dead"))
	topology := func(bonus int64) *processor.Topology {
		t, orders := s.source()
		rates := ktable.Global(t, "rates", s.numbers("rates"))
		orders.JoinGlobal(rates, func(string, order) string { return "eur" }, func(o order, rate int64) int64 { return o.Cents*rate + bonus }).To(s.numbers("priced"))
		kstream.From(t, s.numbers("priced")).ToChosen(func(r processor.Record[string, int64]) string { return s.name(fmt.Sprint("class", r.Timestamp%2)) })
		return t
	}
	must(s.admin.CreateTopics(t.Context(), 2, 1, map[string]*string{"cleanup.policy": new("compact")}, s.name("rates")))
	must(s.admin.CreateTopics(t.Context(), 2, 1, nil, s.name("class0"), s.name("class1")))
	must(s.client.ProduceSync(t.Context(), &kgo.Record{Topic: s.name("rates"), Key: []byte("eur"), Value: []byte("2")},
		&kgo.Record{Topic: s.name("orders"), Key: []byte("region"), Value: []byte("\xff{")}).First())
	s.produce(40)
	s.deploy(topology(0), processor.End{})
	report, _ := s.try(topology(1), trial.Options{})
	if s.result(report, "priced").Changed != 40 || s.result(report, "class0").Changed != 20 || s.result(report, "class1").Differences() != 20 ||
		s.result(report, "dead").Equal != 1 || !hasNote(report, "global table") || !hasNote(report, "writes its input") {
		t.Errorf("want 40 changed records in priced and in the classes, one equal dead letter, and notes:\n%v", report)
	}
}

func TestUpdatingWindowsCountByTheirLastValueAndARangeSkipsInput(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	topology := func(emit window.EmitMode) *processor.Topology {
		t, orders := s.source()
		counts := orders.GroupBy("customers", func(_ string, o order) string { return o.Customer }).
			Windowed(window.Hopping(2*time.Minute, time.Minute).Grace(grace * time.Millisecond)).Emit(emit).Count("counts")
		kstream.FromTable(counts).Map(func(w window.Key[string], n opt.V[int64]) (string, int64) {
			return fmt.Sprint(w.Key, "@", w.Start), n.Value
		}).To(s.numbers("counts"))
		return t
	}
	s.produce(900)
	s.deploy(topology(window.OnCommit), processor.End{})
	report := s.wantNoDifference(topology(window.OnUpdate), trial.Options{From: time.UnixMilli(s.start + 600_000)})
	if counts := s.result(report, "counts"); !counts.ByKey || counts.Equal < 100 || counts.Outside < 100 || report.Records > 450 {
		t.Errorf("want the windows of the last third compared by key, from half of the input:\n%v", report)
	}
}

func TestUpdatesThatWaitForTheWallClockAreComparedOnceTheyAreEmitted(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	topology := func(every time.Duration, fee version) *processor.Topology {
		t, orders := s.source()
		orders.GroupBy("customers", func(_ string, o order) string { return o.Customer }).
			Aggregate("sums", agg.Sum(fee)).EmitEvery("paced", every).To(s.numbers("totals"))
		return t
	}
	s.produce(200)
	s.deploy(topology(time.Hour, buggy), processor.End{})
	if report := s.wantNoDifference(topology(time.Millisecond, buggy), trial.Options{}); s.result(report, "totals").Pending == 0 {
		t.Errorf("want pending totals while the deployed version holds them back:\n%v", report)
	}
	running := must(millrace.Start(t.Context(), topology(time.Millisecond, buggy), s.cfg))
	reader := must(running.NewClient(kgo.ConsumeTopics(s.name("totals"))))
	for left := customers(s.orders); left > 0; {
		left -= reader.PollFetches(t.Context()).NumRecords()
	}
	reader.Close()
	must(0, running.Close(t.Context()))
	report, _ := s.try(topology(time.Hour, fixed), trial.Options{})
	if topic, store := s.result(report, "totals"), s.result(report, "store sums"); topic.Changed == 0 || topic.Changed != store.Changed || topic.Equal != store.Equal {
		t.Errorf("want the same differences in the topic as in the store:\n%v", report)
	}
}

func customers(orders []order) int {
	all := map[string]bool{}
	for _, o := range orders {
		all[o.Customer] = true
	}
	return len(all)
}

func TestATrialRegistersNoSchema(t *testing.T) {
	t.Parallel()
	type fee struct{ Cents int64 }
	type taxedFee struct{ Cents, Tax int64 }
	s := newShop(t, bundled(t))
	server := must(registry.Open(t.Context(), registry.Config{Brokers: s.cfg.Brokers, Listen: "127.0.0.1:0", Compatibility: "NONE", Logger: slog.New(slog.DiscardHandler)}))
	defer server.Close()
	schemas := schema.NewRegistry(schema.Config{URL: server.URL()})
	old := func() *processor.Topology {
		t, orders := s.source()
		orders.MapValues(func(o order) fee { return fee{o.Cents} }).To(avro.Topic[string, fee](schemas, s.name("fees"), schema.Name("Fee")))
		return t
	}
	s.produce(10)
	s.deploy(old(), processor.End{})
	s.wantNoDifference(old(), trial.Options{})

	taxed, orders := s.source()
	fees := orders.MapValues(func(o order) taxedFee { return taxedFee{o.Cents, 7} })
	fees.To(avro.Topic[string, taxedFee](schemas, s.name("fees"), schema.Name("Fee")))
	fees.To(avro.Topic[string, taxedFee](schemas, s.name("taxes")))
	report, _ := s.try(taxed, trial.Options{})
	if fees := s.result(report, "fees"); fees.Changed != 10 || !strings.Contains(string(fees.Examples[0].New), `"Tax":7`) || s.result(report, "taxes").Added != 10 {
		t.Errorf("want 10 changed fees with a decoded tax, and 10 added taxes:\n%v", report)
	}
	if all := must(must(sr.NewClient(sr.URLs(server.URL()))).AllSchemas(t.Context())); len(all) != 1 {
		t.Errorf("the registry has %v, want only the deployed schema", all)
	}
}
