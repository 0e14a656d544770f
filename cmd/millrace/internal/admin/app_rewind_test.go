// SPDX-License-Identifier: Apache-2.0

package admin_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/cli/clitest"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A trip is an event. At is in minutes since day0.
type trip struct {
	ID, At       int64
	Driver, City string
}

var day0 = time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)

const grace = 3 * time.Minute

func minute(n int64) time.Time { return day0.Add(time.Duration(n) * time.Minute) }

func minuteOf(ms int64) int64 { return (ms - day0.UnixMilli()) / 60_000 }

// A result is a record of the output. It depends on the events from the minute First to the minute Last.
type result struct {
	Op, Key     string
	First, Last int64
}

// A fleet is an application with every kind of operator. Each trip counts as fare, so versions differ in all results.
type fleet struct {
	f       *cli.Flags
	id      string
	fare    int64
	bounded bool // only operators whose reach has a limit

	mu      sync.Mutex
	effects []int64 // the minutes of the trips that Foreach has seen
}

func emit[K any](to topic.Topic[result, int64], t *ktable.KTable[K, int64], name func(K) result) {
	kstream.FromTable(t).Filter(func(_ K, v opt.V[int64]) bool { return v.OK }).
		Map(func(k K, v opt.V[int64]) (result, int64) { return name(k), v.Value }).To(to)
}

func (a *fleet) topology() *processor.Topology {
	t := processor.NewTopology(a.id)
	out, fares := topic.JSON[result, int64](a.id+"-out").Keys(serde.JSON[result]()), agg.Sum(func(trip) int64 { return a.fare })
	trips := kstream.From(t, topic.JSON[string, trip]("trips").Time(func(v trip) time.Time { return minute(v.At) }))
	byCity := trips.GroupBy("by-city", func(_ string, v trip) string { return v.City })
	windows := func(op string) func(window.Key[string]) result {
		return func(k window.Key[string]) result { return result{op, k.Key, minuteOf(k.Start), minuteOf(k.End - 1)} }
	}
	point := func(op string, v trip) result { return result{op, fmt.Sprint(v.ID), v.At, v.At} }

	emit(out, trips.GroupByKey().Windowed(window.Tumbling(time.Hour).Grace(grace)).Emit(window.OnClose).Aggregate("hourly", fares), windows("hourly"))
	emit(out, byCity.Windowed(window.Hopping(time.Hour, 20*time.Minute).Grace(grace)).Aggregate("updates", fares), windows("updates"))
	emit(out, byCity.Windowed(window.Hopping(32*time.Minute, 2*time.Minute).Grace(grace)).Emit(window.OnClose).Aggregate("slices", fares), windows("slices"))
	emit(out, byCity.Windowed(window.Sliding(10*time.Minute).Grace(grace)).Emit(window.OnClose).Aggregate("sliding", fares),
		func(k window.Key[string]) result {
			return result{"sliding", fmt.Sprint(k.Key, k.Start), minuteOf(k.Start), minuteOf(k.End)}
		})
	emit(out, trips.GroupByKey().Sessions(window.Session(20*time.Minute).Grace(grace)).Emit(window.OnClose).Aggregate("sessions", fares),
		func(k window.SessionKey[string]) result {
			return result{"sessions", k.Key, minuteOf(k.Start), minuteOf(k.End)}
		})
	tens := byCity.Windowed(window.Tumbling(10*time.Minute).Grace(grace)).Emit(window.OnClose).Aggregate("tens", fares)
	emit(out, kstream.FromTable(tens).Map(func(_ window.Key[string], v opt.V[int64]) (string, int64) { return "all", v.Value }).Repartition("all").
		GroupByKey().Windowed(window.Tumbling(time.Hour)).Emit(window.OnClose).Aggregate("nested", agg.Sum(func(n int64) int64 { return n })), windows("nested"))

	even := func(v trip) bool { return v.ID%2 == 0 }
	trips.Filter(func(_ string, v trip) bool { return even(v) }).
		LeftJoin("pairs", trips.Filter(func(_ string, v trip) bool { return !even(v) }), window.Within(5*time.Minute).Grace(grace), func(l trip, r opt.V[trip]) result {
			return result{"pairs", fmt.Sprint(l.ID, r.OK, r.Value.ID), l.At, max(l.At, r.Value.At)}
		}).Map(func(_ string, r result) (result, int64) { return r, a.fare }).To(out)
	cep.Detect(trips.GroupByKey(), "pattern", cep.Begin("a", even).Next("b", even).Within(15*time.Minute), func(m cep.Match[trip]) result {
		first, _ := m.First("a")
		return result{"pattern", fmt.Sprint(first.ID), first.At, minuteOf(m.End().UnixMilli())}
	}, cep.Lateness(grace)).Map(func(_ string, r result) (result, int64) { return r, a.fare }).To(out)
	trips.DropDuplicates("unique", 30*time.Minute, func(_ string, v trip) int64 { return v.ID / 8 }).
		Map(func(_ string, v trip) (result, int64) { return point("unique", v), a.fare }).To(out)
	trips.Foreach(func(r processor.Record[string, trip]) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.effects = append(a.effects, r.Value.At)
	})
	if a.bounded {
		return t
	}
	emit(out, byCity.Aggregate("totals", fares), func(city string) result { return result{"totals", city, 0, 1 << 40} })
	emit(out, byCity.Windowed(window.Days(time.UTC).Grace(grace)).Emit(window.OnClose).Aggregate("days", fares), windows("days"))
	emit(out, trips.GroupByKey().CountWindows(window.Count(5)).Aggregate("fives", agg.Sum(func(v trip) int64 { return v.ID * a.fare })),
		func(k window.CountKey[string]) result { return result{"fives", fmt.Sprint(k), 0, 1 << 40} })
	trips.JoinTable(ktable.From(t, "drivers", topic.JSON[string, int64]("drivers")), func(v trip, rate int64) trip { v.ID += rate << 20; return v }).
		Map(func(_ string, v trip) (result, int64) { return point("joined", v), a.fare }).To(out)
	return t
}

// run runs the given number of instances up to an end, and returns the last value of each result that they sent.
func (a *fleet) run(t *testing.T, instances int, end processor.End) map[result]int64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	if !strings.Contains(topicNames(t, a.f), a.id+"-out") {
		must(t, a.f, "topics create "+a.id+"-out --partitions 1 --config retention.ms=-1")
	}
	outputEnd := func() int64 { return decode[[]struct{ End int64 }](t, a.f, "offsets list "+a.id+"-out")[0].End }
	from := outputEnd()
	var apps []*processor.App
	for range instances {
		app, err := processor.Start(ctx, a.topology(), processor.Config{
			Brokers: strings.Split(a.f.Brokers, ","), Dial: a.f.Dial, End: &end, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		apps = append(apps, app)
	}
	for _, app := range apps {
		if _, err := app.AwaitEnd(ctx); err != nil {
			t.Error(err)
		}
	}
	for _, app := range apps {
		if err := app.Close(ctx); err != nil {
			t.Fatal(err)
		}
	}
	cl, err := a.f.Client(ctx, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{a.id + "-out": {0: kgo.NewOffset().At(from)}}), kgo.KeepControlRecords())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	sent := map[result]int64{}
	for to := outputEnd(); from < to && ctx.Err() == nil; {
		for r := range cl.PollFetches(ctx).RecordsAll() {
			var key result
			if from = r.Offset + 1; r.Attrs.IsControl() {
				continue
			}
			if err := json.Unmarshal(r.Key, &key); err != nil {
				t.Fatal(err)
			}
			if sent[key], err = strconv.ParseInt(string(r.Value), 10, 64); err != nil {
				t.Fatal(err)
			}
		}
	}
	return sent
}

// loadTrips writes trips to three partitions. Their records have the present time, unless stamped is set.
func loadTrips(t *testing.T, f *cli.Flags, stamped bool, trips []trip) {
	t.Helper()
	must(t, f, "topics create trips --partitions 3 --config retention.ms=-1")
	must(t, f, "topics create drivers --partitions 3 --config cleanup.policy=compact")
	cl, err := f.Client(t.Context(), kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	var records []*kgo.Record
	for _, v := range trips {
		value, _ := json.Marshal(v)
		r := &kgo.Record{Topic: "trips", Key: []byte(v.Driver), Value: value}
		if stamped {
			r.Timestamp = minute(v.At)
		}
		records = append(records, r, &kgo.Record{Topic: "drivers", Key: r.Key, Value: []byte("7")})
	}
	if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// randomTrips returns 14 hours of trips, out of order by up to two minutes. One driver never pauses.
func randomTrips(t *testing.T) (trips []trip) {
	rng := testkit.Rand(t)
	for n := range int64(14 * 60) {
		driver := fmt.Sprint("d", rng.IntN(12))
		if n%10 == 0 && n < 12*60 {
			driver = "restless"
		}
		trips = append(trips, trip{n, n + rng.Int64N(3), driver, fmt.Sprint("c", rng.IntN(3))})
	}
	return trips
}

// naive computes some of a fleet's results.
func naive(trips []trip, fare int64, bounded bool) map[result]int64 {
	want, sessions := map[result]int64{}, map[string]result{}
	for _, v := range slices.SortedFunc(slices.Values(trips), func(a, b trip) int { return int(a.At - b.At) }) {
		hour := v.At / 60 * 60
		want[result{"hourly", v.Driver, hour, hour + 59}] += fare
		want[result{"nested", "all", hour, hour + 59}] += fare
		if !bounded {
			want[result{"totals", v.City, 0, 1 << 40}] += fare
		}
		s, sum := result{"sessions", v.Driver, v.At, v.At}, fare
		if open, ok := sessions[v.Driver]; ok && v.At-open.Last <= 20 {
			s.First, sum = open.First, sum+want[open]
			delete(want, open)
		}
		want[s], sessions[v.Driver] = sum, s
	}
	return want
}

// reprocess runs a version with a wrong fare up to a minute, calls between, resets to an earlier minute, and runs the
// right version. It checks the results against those of a full run, and returns the ones that were sent after the reset.
func reprocess(t *testing.T, f *cli.Flags, trips []trip, bounded bool, from, stopped int64, between func()) map[result]int64 {
	t.Helper()
	full := (&fleet{f: f, id: "full", fare: 10, bounded: bounded}).run(t, 1, processor.End{Finish: true})
	for r, want := range naive(trips, 10, bounded) {
		if full[r] != want {
			t.Fatalf("the full run has %v = %d, want %d", r, full[r], want)
		}
	}
	old := (&fleet{f: f, id: "fleet", fare: 1, bounded: bounded}).run(t, 1, processor.End{Time: minute(stopped)})
	between()
	report := decode[resetReport](t, f, "app reset fleet --to-datetime "+minute(from).Format(time.RFC3339))
	if !slices.Contains(report.DeletedTopics, "fleet-millrace.end-repartition") {
		t.Errorf("the reset deletes %v, want the topic of the run's end too", report.DeletedTopics)
	}
	fixed := &fleet{f: f, id: "fleet", fare: 10, bounded: bounded}
	sent := fixed.run(t, 2, processor.End{Time: minute(from - 30)})
	if len(sent)+len(fixed.effects) > 0 {
		t.Errorf("before its time, the run sent %v and had side effects at %v", sent, fixed.effects)
	}
	sent = fixed.run(t, 2, processor.End{Finish: true})

	for r, got := range sent {
		if got != full[r] {
			t.Errorf("sent %v = %d; the full run has %d", r, got, full[r])
		}
	}
	for r := range full {
		_, isNew := sent[r]
		if _, isOld := old[r]; !isNew && (r.First >= from || !isOld) && !(bounded && r.Key == "restless" && r.Op == "sessions") {
			t.Errorf("%v was not sent", r)
		}
	}
	if n := len(slices.DeleteFunc(slices.Clone(trips), func(v trip) bool { return v.At < from })); len(fixed.effects) < n || slices.Min(fixed.effects) < from-2 {
		t.Errorf("Foreach saw %d trips from minute %d, want %d from minute %d", len(fixed.effects), slices.Min(fixed.effects), n, from)
	}
	return sent
}

func TestAResetToATimeSendsWholeResultsAndKeepsEarlierOnes(t *testing.T) {
	for name, at := range map[string]struct{ from, stopped int64 }{
		"at the start of windows":       {6 * 60, 13 * 60},
		"within windows":                {6*60 + 17, 13 * 60},
		"where the old run has stopped": {6 * 60, 6*60 + 1},
	} {
		t.Run(name, func(t *testing.T) {
			f, trips := clitest.Broker(t), randomTrips(t)
			loadTrips(t, f, false, trips)
			for r := range reprocess(t, f, trips, false, at.from, at.stopped, func() {}) {
				// Without windows, a record that arrives after the time counts as later.
				straggler := (r.Op == "unique" || r.Op == "joined") && r.Last >= at.from-2
				if r.Last < at.from && at.stopped > at.from+120 && !straggler {
					t.Errorf("sent %v, which ends before the time", r)
				}
			}
		})
	}
}

func TestAStragglerDoesNotBeginItsWindowAgain(t *testing.T) {
	f := clitest.Broker(t)
	trips := []trip{{1, 10, "ann", "oslo"}, {3, 60, "ann", "oslo"}, {5, 59, "ann", "oslo"}, {7, 300, "ann", "oslo"}}
	loadTrips(t, f, true, trips)
	sent := reprocess(t, f, trips, false, 60, 400, func() {})
	maps.DeleteFunc(sent, func(r result, _ int64) bool { return r.Op != "hourly" })
	if diff := cmp.Diff(map[result]int64{{"hourly", "ann", 60, 119}: 10, {"hourly", "ann", 300, 359}: 10}, sent); diff != "" {
		t.Error(diff)
	}
}

// deleteBefore deletes the trips before a minute, as retention would.
func deleteBefore(t *testing.T, f *cli.Flags, at int64) {
	t.Helper()
	if err := f.Admin(t.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
		offsets, err := adm.ListOffsetsAfterMilli(ctx, minute(at).UnixMilli(), "trips")
		if err == nil {
			_, err = adm.DeleteRecords(ctx, offsets.Offsets())
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

func wantRejected(t *testing.T, f *cli.Flags, line, cause string) {
	t.Helper()
	if _, err := run(t, f, line); err == nil || !strings.Contains(err.Error(), cause) {
		t.Errorf("%s: %v; want an error with %q", line, err, cause)
	}
}

func resetAfterRetention(t *testing.T, f *cli.Flags) {
	trips := randomTrips(t)
	loadTrips(t, f, true, trips)
	sent := reprocess(t, f, trips, true, 8*60, 13*60, func() {
		deleteBefore(t, f, 95)
		wantRejected(t, f, "app reset fleet --to-datetime "+minute(100).Format(time.RFC3339), "Reprocess from 2026-01-02T0")
		wantRejected(t, f, "app reset fleet", "which the topic no longer has")
	})
	for r := range sent {
		if r.Op == "sessions" && r.Key == "restless" {
			t.Errorf("sent %v, which began in deleted input", r)
		}
	}
}

func TestAResetToATimeWithholdsWhatRetentionHasCut(t *testing.T) {
	resetAfterRetention(t, clitest.Broker(t))
}

func TestIntegrationAResetToATimeOnApacheKafka(t *testing.T) {
	resetAfterRetention(t, clitest.Kafka(t, kafkatest.Start(t).Addr))
}

func TestAResetToATimeDoesNotRebuildUnboundedStateInPart(t *testing.T) {
	f := clitest.Broker(t)
	loadTrips(t, f, true, randomTrips(t))
	(&fleet{f: f, id: "fleet", fare: 1}).run(t, 1, processor.End{})
	deleteBefore(t, f, 95)
	line := "app reset fleet --to-datetime " + minute(12*60).Format(time.RFC3339)
	wantRejected(t, f, line, `store "fives" would lack the records of trips:0`)
	report := decode[struct{ PartialStores []string }](t, f, line+" --allow-partial-results")
	if diff := cmp.Diff([]string{"fives", "totals"}, report.PartialStores); diff != "" {
		t.Error("with the flag:", diff)
	}
}

// The reset does not know the windows of a new application, so its tasks must withhold the partial ones themselves.
func TestANewApplicationStartsAtATime(t *testing.T) {
	f := clitest.Broker(t)
	loadTrips(t, f, true, randomTrips(t))
	full := (&fleet{f: f, id: "full", fare: 10, bounded: true}).run(t, 1, processor.End{Finish: true})
	deleteBefore(t, f, 95)
	must(t, f, "app reset fresh --input-topics trips --to-datetime "+minute(115).Format(time.RFC3339))
	sent := (&fleet{f: f, id: "fresh", fare: 10, bounded: true}).run(t, 1, processor.End{Finish: true})
	for r, got := range sent {
		if got != full[r] {
			t.Errorf("sent %v = %d; the full run has %d", r, got, full[r])
		}
	}
	for r := range full {
		if _, ok := sent[r]; !ok && r.First >= 4*60 {
			t.Errorf("%v was not sent", r)
		}
	}
}

func TestAResetToATimeMovesTheOffsetsOfAnotherProgram(t *testing.T) {
	f := clitest.Broker(t)
	must(t, f, "topics create orders")
	produce(t, f, "orders", "0", "1", "2", "3")
	if err := f.Admin(t.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
		return adm.CommitAllOffsets(ctx, "java", kadm.OffsetsList{{Topic: "orders", At: 4, LeaderEpoch: -1, Metadata: "AgAAAAAAAAu4"}}.Offsets())
	}); err != nil {
		t.Fatal(err)
	}
	if r := decode[resetReport](t, f, "app reset java --to-datetime 1970-01-01T00:00:02Z"); r.Offsets[0].To != 2 {
		t.Errorf("the reset moves %+v, want offset 2", r.Offsets)
	}
}

// runToEnd runs a topology over its present input.
func runToEnd(t *testing.T, f *cli.Flags, top *processor.Topology, onError processor.Policy) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	app, err := processor.Start(ctx, top, processor.Config{
		Brokers: strings.Split(f.Brokers, ","), Dial: f.Dial, End: &processor.End{}, OnProcessError: onError, Logger: slog.New(slog.DiscardHandler),
		Guarantee: processor.AtLeastOnce, // so that offsets count records
	})
	if err != nil {
		t.Fatal(err)
	}
	_, err = app.AwaitEnd(ctx)
	if err := errors.Join(err, app.Close(ctx)); err != nil {
		t.Fatal(err)
	}
}

func TestAResetToATimeDoesNotRepeatEarlierFailures(t *testing.T) {
	f := clitest.Broker(t)
	must(t, f, "topics create orders failed")
	produce(t, f, "orders", "0", "1", "2", "3")
	var tried []string
	run := func() {
		top := processor.NewTopology("shop")
		orders := kstream.From(top, topic.Unkeyed[string]("orders"))
		orders.TryForeach(func(r processor.Record[topic.NoKey, string]) error { tried = append(tried, r.Value); return nil })
		orders.TryFilter(func(topic.NoKey, string) (bool, error) { return false, errors.New("no") })
		runToEnd(t, f, top, processor.DeadLetter("failed"))
	}
	run()
	must(t, f, "app reset shop --to-datetime 1970-01-01T00:00:03Z")
	run()
	if letters := decode[[]struct{ End int64 }](t, f, "offsets list failed")[0].End; letters != 5 || strings.Join(tried, "") != "01233" {
		t.Errorf("%d dead letters and the side effects %v, want only those of record 3 twice", letters, tried)
	}
}

func TestAResetToATimeRejectsAnApplicationThatReadsItsOutput(t *testing.T) {
	f := clitest.Broker(t)
	must(t, f, "topics create orders through")
	top, through := processor.NewTopology("shop"), topic.Of[string, string]("through")
	kstream.From(top, topic.Of[string, string]("orders")).To(through)
	kstream.From(top, through).GroupByKey().Count("counts")
	runToEnd(t, f, top, processor.Policy{})
	wantRejected(t, f, "app reset shop --by-duration 1h", `reads its own output "through"`)
}
