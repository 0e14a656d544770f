// SPDX-License-Identifier: Apache-2.0

package rescale_test

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/rescale"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A shop is an application with counts, windows, a join and stores of its own, on a cluster.
type shop struct {
	t      *testing.T
	ctx    context.Context
	way    kafkaio.Config
	admin  *kadm.Client
	stores state.Backend
	client []kgo.Opt // of producers
	begin  int64     // the time of the first record
	sent   int
	ownKey string // of the list store, if it is not the record's
	// sliding adds sliding windows with slices.
	sliding bool

	mu      sync.Mutex
	results map[string][]int64 // by step and key
}

var shops atomic.Int64

func bundled(t *testing.T) kafkaio.Config {
	b, err := broker.Open(t.Context(), broker.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return kafkaio.Config{Brokers: []string{b.Addr()}, Dialer: b.Dial}
}

func kafka(t *testing.T) kafkaio.Config {
	testkit.OnlyLong(t)
	return kafkaio.Config{Brokers: []string{kafkatest.Shared(t).Addr}}
}

func newShop(t *testing.T, way kafkaio.Config, partitions int32) *shop {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	way.Group = fmt.Sprintf("shop%d.%d", os.Getpid(), shops.Add(1))
	s := &shop{t: t, ctx: ctx, way: way, results: map[string][]int64{}, begin: time.Now().Add(-3 * time.Hour).Truncate(time.Hour).UnixMilli()}
	s.admin = kadm.NewClient(s.newClient(kgo.MetadataMinAge(10 * time.Millisecond)))
	made, err := s.admin.CreateTopics(ctx, partitions, 1, map[string]*string{"retention.ms": new("999999999")}, s.topic("orders"), s.topic("payments"))
	s.must(cmp.Or(err, made.Error()))
	return s
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) topic(name string) string { return name + "." + s.way.Group }

func (s *shop) newClient(more ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(s.way.ClientOptions(), more...)...)
	s.must(err)
	s.t.Cleanup(cl.Close)
	return cl
}

func (s *shop) note(v int64, name ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.results[fmt.Sprintln(name...)] = append(s.results[fmt.Sprintln(name...)], v)
}

func (s *shop) topology() *processor.Topology {
	type record = processor.Record[string, int64]
	t := processor.NewTopology(s.way.Group)
	orders := kstream.From(t, topic.Of[string, int64](s.topic("orders"))).DropDuplicates("seen", time.Hour, func(_ string, v int64) int64 { return v })
	payments := kstream.From(t, topic.Of[string, int64](s.topic("payments")))
	keep := func(step string) func(record) { return func(r record) { s.note(r.Value, step, r.Key) } }
	orders.Foreach(keep("order"))
	kstream.FromTable(orders.GroupBy("by-product", func(_ string, v int64) string { return fmt.Sprint(v % 13) }).Count("products")).
		Foreach(func(r processor.Record[string, opt.V[int64]]) { s.note(r.Value.Value, "product", r.Key) })
	kstream.FromTable(orders.GroupByKey().Windowed(window.Tumbling(time.Minute)).Emit(window.OnClose).Count("minutes")).
		Foreach(func(r processor.Record[window.Key[string], opt.V[int64]]) {
			s.note(r.Value.Value, "minute", r.Key.Key, r.Key.Start-s.begin)
		})
	kstream.FromTable(orders.GroupByKey().Windowed(window.Hopping(30*time.Second, time.Second)).Emit(window.OnClose).Count("slices")).
		Foreach(func(r processor.Record[window.Key[string], opt.V[int64]]) {
			s.note(r.Value.Value, "hop", r.Key.Key, r.Key.Start-s.begin)
		})
	if s.sliding {
		kstream.FromTable(orders.GroupByKey().Windowed(window.Sliding(5 * time.Minute)).Emit(window.OnClose).Count("sliding")).
			Foreach(func(r processor.Record[window.Key[string], opt.V[int64]]) {
				s.note(r.Value.Value, "slide", r.Key.Key, r.Key.Start-s.begin)
			})
	}
	orders.Join("paid", payments, window.Within(20*time.Second), func(o, p int64) int64 { return o*10_000 + p }).Foreach(keep("paid"))
	lists := processor.AddStore(t, state.List[string, int64]("lists"))
	orders.Process("list", func(pc *processor.Context[string, int64], r record) error {
		if now, _ := pc.StreamTime(); r.Key == "late" {
			s.note(now-s.begin, "stream time")
		}
		key := cmp.Or(s.ownKey, r.Key)
		if err := lists.In(pc).Append(key, r.Value, r.Timestamp); err != nil {
			return err
		}
		n, err := lists.In(pc).Len(key)
		from, _ := pc.Origin()
		s.note(int64(n), "list", key, from.Topic == s.topic("orders"))
		return err
	}, lists)
	return t
}

const customers = 41

func customer(i int) string { return fmt.Sprint("c\x00", i%customers) }

// send sends the next n orders, four per second. Each is paid, and comes again, when its customer orders the next time.
func (s *shop) send(n int) {
	var list []*kgo.Record
	for ; n > 0; n, s.sent = n-1, s.sent+1 {
		i, at := s.sent, int64(s.sent)*250
		list = append(list, s.record("orders", customer(i), i, at))
		if i >= customers {
			list = append(list, s.record("orders", customer(i), i-customers, at), s.record("payments", customer(i), i-customers, at+1))
		}
	}
	s.produce(list...)
}

func (s *shop) record(name, key string, value int, at int64) *kgo.Record {
	return &kgo.Record{Topic: s.topic(name), Key: []byte(key), Value: binary.BigEndian.AppendUint64(nil, uint64(value)), Timestamp: time.UnixMilli(s.begin + at)}
}

func (s *shop) produce(list ...*kgo.Record) {
	s.must(s.newClient(s.client...).ProduceSync(s.ctx, list...).FirstErr())
}

// run starts the application, and closes it when it has read all.
func (s *shop) run() error {
	app, err := processor.Start(s.ctx, s.topology(), processor.Config{
		Brokers: s.way.Brokers, Dial: s.way.Dialer, Stores: s.stores, Guarantee: processor.ExactlyOnce, Logger: slog.New(slog.DiscardHandler),
	})
	s.must(err)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !s.hasRead(app) {
		select {
		case <-tick.C:
		case <-app.Done():
			return cmp.Or(app.Err(), s.ctx.Err())
		}
	}
	return app.Close(s.ctx)
}

func (s *shop) hasRead(app *processor.App) bool {
	if app.State() != processor.Running {
		return false
	}
	tasks := app.Progress().Tasks
	ends, err := s.admin.ListEndOffsets(s.ctx)
	for _, task := range tasks {
		for _, in := range task.Inputs {
			if end, ok := ends.Lookup(in.Topic, in.Partition); !ok || end.Err != nil || in.Committed < end.Offset {
				return false
			}
		}
	}
	return err == nil && len(tasks) > 0
}

func (s *shop) options(partitions int32) rescale.Options {
	return rescale.Options{Link: s.way, Partitions: partitions, Stopped: func(context.Context) error { return nil }, Progress: func(string) {}}
}

func (s *shop) rescale(o rescale.Options) *rescale.Report {
	s.t.Helper()
	report, err := rescale.Run(s.ctx, o)
	s.must(err)
	return report
}

// stopAt runs a rescale until stop says so of a step. It reports whether the rescale was finished.
func (s *shop) stopAt(o rescale.Options, stop func(step string) bool) bool {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	o.Progress = func(step string) {
		if stop(step) {
			cancel()
		}
	}
	_, err := rescale.Run(ctx, o)
	if ctx.Err() == nil || s.ctx.Err() != nil {
		s.must(err)
	}
	return err == nil
}

func at(step string) func(string) bool {
	return func(told string) bool { return strings.HasPrefix(told, step) }
}

// finish closes all windows, and returns the results.
func (s *shop) finish() map[string][]int64 {
	s.t.Helper()
	var last []*kgo.Record
	for i := range customers {
		last = append(last, s.record("orders", customer(i), 9000+i, time.Hour.Milliseconds()))
	}
	s.produce(last...)
	s.must(s.run())
	return s.results
}

// check compares the results with those of a run on one partition, without a rescale.
func (s *shop) check() {
	s.t.Helper()
	plain := newShop(s.t, bundled(s.t), 1)
	plain.sliding = s.sliding
	plain.send(s.sent)
	want, got := plain.finish(), s.finish()
	if len(want) < 4*customers+13 {
		s.t.Fatalf("a run without a rescale has only %d rows", len(want))
	}
	if diff := gocmp.Diff(want, got); diff != "" {
		s.t.Errorf("without a rescale (-), with it (+):\n%s", diff)
	}
}

// partitions returns the numbers of partitions of the shop's topics, but for its layout.
func (s *shop) partitions() map[string]int32 {
	c, err := kafkaio.Open(s.way)
	s.must(err)
	defer c.Close()
	all, err := c.AllTopics(s.ctx)
	s.must(err)
	counts := map[string]int32{}
	for name, t := range all {
		if (strings.HasPrefix(name, s.way.Group+"-") || strings.HasSuffix(name, s.way.Group)) && name != plan.LayoutTopic(s.way.Group) {
			counts[name] = t.Partitions
		}
	}
	return counts
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("error %v, want one with %q", err, text)
	}
}
