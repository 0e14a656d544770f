// SPDX-License-Identifier: Apache-2.0

package trial_test

import (
	"encoding/json/v2"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/trial"
	"github.com/millrace/millrace/window"
)

type order struct {
	ID       int    `json:"id"`
	Customer string `json:"customer"`
	Cents    int64  `json:"cents"`
	At       int64  `json:"at"`
}

// A version computes the fee of an order. An order without a fee has no results.
type version func(order) int64

func buggy(o order) int64 {
	switch o.Cents % 50 {
	case 0:
		return 0
	case 1:
		return o.Cents
	}
	return fixed(o) + max(0, 1-o.Cents/20)
}

func fixed(o order) int64 { return o.Cents / 20 }

const (
	partitions = 3
	minute     = 60_000
	grace      = 30_000
)

// A shop is a deployed application with its input.
type shop struct {
	*testing.T
	app        string
	cfg        millrace.Config
	client     *kgo.Client
	admin      *kadm.Client
	rand       *rand.Rand
	start      int64
	partitions int // of the orders
	orders     []order
	effects    atomic.Int64
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func bundled(t *testing.T) string {
	t.Helper()
	b := must(broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)}))
	t.Cleanup(func() { b.Close() })
	return b.Addr()
}

func newShop(t *testing.T, addr string) *shop {
	t.Helper()
	s := &shop{T: t, partitions: partitions, app: fmt.Sprintf("shop%d", time.Now().UnixNano()), rand: testkit.Rand(t), start: time.Now().Add(-48 * time.Hour).Truncate(time.Hour).UnixMilli()}
	s.cfg = millrace.Config{Brokers: []string{addr}, Partitions: partitions, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}}
	s.client = must(kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner())))
	t.Cleanup(s.client.Close)
	s.admin = kadm.NewClient(s.client)
	must(s.admin.CreateTopic(t.Context(), partitions, 1, nil, s.name("orders")))
	return s
}

func (s *shop) name(topic string) string { return s.app + "." + topic }

func (s *shop) source() (*processor.Topology, *kstream.KStream[string, order]) {
	t := processor.NewTopology(s.app)
	return t, kstream.From(t, topic.JSON[string, order](s.name("orders")).Time(func(o order) time.Time { return time.UnixMilli(o.At) }))
}

func (s *shop) numbers(name string) topic.Topic[string, int64] {
	return topic.JSON[string, int64](s.name(name))
}

// topology has a stream, the updates of an unordered sum, final windows, and sessions that only a store holds.
func (s *shop) topology(fee version) *processor.Topology {
	t, orders := s.source()
	effect := func(processor.Record[string, int64]) { s.effects.Add(1) }
	fees := orders.Map(func(_ string, o order) (string, int64) { return o.Customer, fee(o) }).
		Filter(func(_ string, fee int64) bool { return fee > 0 }).Peek(effect)
	fees.To(s.numbers("fees"))
	fees.Foreach(effect)
	fees.TryForeach(func(r processor.Record[string, int64]) error { effect(r); return nil })

	sum, customer := agg.Sum(func(fee int64) int64 { return fee }), func(customer string, _ int64) string { return customer }
	fees.GroupBy("unordered", customer).Aggregate("totals", sum).To(s.numbers("totals"))
	ordered := fees.GroupBy("ordered", customer)
	minutes := ordered.Windowed(window.Tumbling(time.Minute).Grace(grace*time.Millisecond)).Emit(window.OnClose).Aggregate("minutes", sum)
	kstream.FromTable(minutes).Map(func(w window.Key[string], sum opt.V[int64]) (string, int64) { return w.Key, sum.Value }).To(s.numbers("minutes"))
	ordered.Sessions(window.Session(20 * time.Second).Grace(grace * time.Millisecond)).Count("visits")
	return t
}

// produce adds orders, one for each second and up to 10 s out of order.
func (s *shop) produce(n int) {
	var records []*kgo.Record
	for range n {
		id := len(s.orders)
		o := order{id, fmt.Sprint("c", s.rand.IntN(40)), s.rand.Int64N(500), s.start + int64(id-s.rand.IntN(10))*1000 + int64(id%1000)}
		s.orders = append(s.orders, o)
		records = append(records, &kgo.Record{Topic: s.name("orders"), Partition: int32(id % s.partitions), Key: []byte("region"), Value: must(json.Marshal(o))})
	}
	if err := s.client.ProduceSync(s.Context(), records...).FirstErr(); err != nil {
		s.Error(err)
	}
}

func (s *shop) deploy(t *processor.Topology, end processor.End) {
	s.Helper()
	if _, err := millrace.RunToEnd(s.Context(), t, s.cfg, end); err != nil {
		s.Fatal(err)
	}
}

// try returns the report of a trial, and the differences in its topics, as model returns them.
func (s *shop) try(t *processor.Topology, options trial.Options) (trial.Report, []string) {
	s.Helper()
	var rows []string
	options.OnDifference = func(d trial.Difference) error {
		if name := strings.TrimPrefix(d.Name, s.app+"."); !d.Store {
			rows = append(rows, fmt.Sprintf("%s: %s -> %s", rowName(name, strings.Trim(string(d.Key), `"`), d.Timestamp), []byte(d.Deployed), []byte(d.New)))
		}
		return nil
	}
	report, err := millrace.Trial(s.Context(), t, s.cfg, options)
	if err != nil {
		s.Fatalf("Trial: %v\n%v", err, report)
	}
	slices.Sort(rows)
	return report, rows
}

func (s *shop) wantNoDifference(t *processor.Topology, options trial.Options) trial.Report {
	s.Helper()
	report, _ := s.try(t, options)
	if report.Differs() {
		s.Fatalf("the same version differs:\n%v", report)
	}
	return report
}

func (s *shop) result(report trial.Report, topic string) trial.Result {
	s.Helper()
	i := slices.IndexFunc(report.Results, func(r trial.Result) bool { return r.Name == s.name(topic) || r.Store && "store "+r.Name == topic })
	if i < 0 {
		s.Fatalf("no result %q in\n%v", topic, report)
	}
	return report.Results[i]
}

func rowName(topic, key string, at int64) string {
	if topic == "totals" {
		at = 0
	}
	return fmt.Sprint(topic, " ", key, " ", at)
}

type row struct{ at, value int64 }

// model computes the rows of the output topics naively, for the windows that end by closedBy.
func model(orders []order, fee version, closedBy int64) map[string]row {
	rows, windows := map[string]row{}, map[order]row{}
	add := func(r row, o order) row { return row{max(r.at, o.At), r.value + fee(o)} }
	for _, o := range orders {
		if fee(o) == 0 {
			continue
		}
		total, w := rowName("totals", o.Customer, 0), order{Customer: o.Customer, At: o.At / minute * minute}
		rows[rowName("fees", o.Customer, o.At)], rows[total] = add(row{}, o), add(rows[total], o)
		if w.At+minute <= closedBy {
			windows[w] = add(windows[w], o)
		}
	}
	for w, r := range windows {
		rows[rowName("minutes", w.Customer, r.at)] = r
	}
	return rows
}

// wantRows checks the differences against those between two models, in a range of time.
func (s *shop) wantRows(got []string, deployed, tried map[string]row, from, until int64) {
	s.Helper()
	all, want := maps.Clone(deployed), []string(nil)
	maps.Copy(all, tried)
	show := func(r row) string { return strings.TrimPrefix(fmt.Sprint(r.value), "0") }
	for name := range all {
		a, b := deployed[name], tried[name]
		if at := max(a.at, b.at); a.value != b.value && at >= from && at < until {
			want = append(want, fmt.Sprintf("%s: %s -> %s", name, show(a), show(b)))
		}
	}
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" || len(want) == 0 {
		s.Errorf("%d differences (-model +trial):\n%s", len(want), diff)
	}
}

// closedBy returns the time by which the windows have closed after all orders.
func (s *shop) closedBy() (at int64) {
	for _, o := range s.orders {
		at = max(at, o.At-grace)
	}
	return at
}
