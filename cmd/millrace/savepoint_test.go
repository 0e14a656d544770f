// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/history/savepoint/restore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// A sales application joins orders with their customers' regions, and computes totals, minutes and alerts by region.
type sales struct {
	t         *testing.T
	broker    string
	app       string
	guarantee processor.Guarantee
	client    *kgo.Client
	cluster   *topicadmin.Cluster
	begin     int64
	sent      int64
	data      [2]string // of the instances
	running   []*millrace.Instance
	totals    *ktable.KTable[string, int64]
}

const salesCustomers, salesPartitions = 31, 3

func (s *sales) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *sales) topic(name string) string { return name + "." + s.app }

func newSales(t *testing.T, broker, name string, begin int64, guarantee processor.Guarantee) *sales {
	s := &sales{t: t, broker: broker, app: fmt.Sprint(name, os.Getpid()), begin: begin, guarantee: guarantee, data: [2]string{t.TempDir(), t.TempDir()}}
	var err error
	s.client, err = kgo.NewClient(kgo.SeedBrokers(broker), kgo.MetadataMinAge(10*time.Millisecond))
	s.must(err)
	t.Cleanup(s.client.Close)
	s.cluster, err = topicadmin.Connect(kafkaio.Config{Brokers: []string{broker}, Group: s.app}, func(string) {})
	s.must(err)
	t.Cleanup(s.cluster.Close)
	t.Cleanup(s.stop)
	var list []kafkaio.NewTopic
	for name, policy := range map[string]string{"orders": "delete", "customers": "compact", "totals": "compact", "minutes": "delete", "alerts": "delete"} {
		list = append(list, kafkaio.NewTopic{Name: s.topic(name), Partitions: salesPartitions, Replication: 1, Configs: map[string]string{"cleanup.policy": policy}})
	}
	s.must(s.cluster.Create(t.Context(), list))
	var customers []*kgo.Record
	for n := range salesCustomers {
		customers = append(customers, &kgo.Record{
			Topic: s.topic("customers"), Key: fmt.Append(nil, "c", n), Value: fmt.Append(nil, "region", n%7), Timestamp: time.UnixMilli(begin - 1),
		})
	}
	s.must(s.client.ProduceSync(t.Context(), customers...).FirstErr())
	return s
}

// topology returns the application. The version with the bug puts some orders into regions that do not exist, and has
// another store.
func (s *sales) topology(bug bool) *processor.Topology {
	t := processor.NewTopology(s.app)
	regions := ktable.From(t, "regions", topic.Of[string, string](s.topic("customers")))
	orders := kstream.From(t, topic.Of[string, string](s.topic("orders")))
	located := orders.JoinTable(regions, func(amount, region string) string {
		if bug && strings.HasSuffix(amount, "3") {
			region += "?"
		}
		return region + " " + amount
	}).GroupBy("by-region", func(_, order string) string { return strings.Fields(order)[0] })
	s.totals = located.Count("totals")
	s.totals.To(topic.Of[string, int64](s.topic("totals")))
	located.Windowed(window.Tumbling(time.Minute)).Emit(window.OnClose).Count("minutes").To(topic.Of[window.Key[string], int64](s.topic("minutes")))
	ends := func(digit string) func(string) bool {
		return func(order string) bool { return strings.HasSuffix(order, digit) }
	}
	cep.Detect(located, "rises", cep.Begin("low", ends("1")).FollowedBy("high", ends("3")).Within(time.Minute), func(m cep.Match[string]) string {
		return fmt.Sprint(m.Of("low")[0], " to ", m.Of("high")[0])
	}).To(topic.Of[string, string](s.topic("alerts")))
	if bug {
		orders.GroupByKey().Count("debug")
	}
	return t
}

// send sends the next orders. They are 100 ms apart in event time.
func (s *sales) send(n int) error {
	var orders []*kgo.Record
	for range n {
		orders = append(orders, &kgo.Record{
			Topic: s.topic("orders"), Key: fmt.Append(nil, "c", s.sent%salesCustomers), Value: fmt.Append(nil, s.sent), Timestamp: time.UnixMilli(s.begin + 100*s.sent),
		})
		s.sent++
	}
	return s.client.ProduceSync(s.t.Context(), orders...).FirstErr()
}

func (s *sales) config(instance int) millrace.Config {
	return millrace.Config{
		Brokers: []string{s.broker}, Data: s.data[instance], HTTP: "127.0.0.1:0",
		Engine: processor.Config{Logger: quiet, Guarantee: s.guarantee, Standbys: 1, Workers: 2, CommitInterval: 300 * time.Millisecond},
	}
}

// start starts two instances, and waits until both have tasks.
func (s *sales) start(bug bool) {
	s.t.Helper()
	for n := range s.data {
		i, err := millrace.Start(context.Background(), s.topology(bug), s.config(n))
		s.must(err)
		s.running = append(s.running, i)
	}
	s.await("both instances have tasks", func() bool {
		return !slices.ContainsFunc(s.running, func(i *millrace.Instance) bool {
			return i.App.State() != processor.Running || len(i.App.Progress().Tasks) == 0
		})
	})
}

func (s *sales) await(what string, done func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(testkit.Patience); !done(); waitABit(s.t) {
		for _, i := range s.running {
			s.must(i.App.Err())
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("not in time: %s", what)
		}
	}
}

func (s *sales) stop() {
	var all sync.WaitGroup
	for _, i := range s.running {
		all.Go(func() {
			if err := i.Close(context.Background()); err != nil {
				s.t.Error(err)
			}
		})
	}
	all.Wait()
	s.running = nil
}

// total returns the sum of the totals in the stores, and the totals themselves.
func (s *sales) total() (sum int64, rows map[string]int64) {
	rows = map[string]int64{}
	totals := query.Table(s.running[len(s.running)-1].App, s.totals)
	for row, err := range totals.All(s.t.Context()) {
		if err != nil {
			return -1, nil
		}
		sum, rows[row.Key] = sum+row.Value, row.Value
	}
	return sum, rows
}

func (s *sales) catchUp() (rows map[string]int64) {
	s.t.Helper()
	s.await("all orders are counted", func() bool {
		var sum int64
		if sum, rows = s.total(); sum > s.sent {
			s.t.Fatalf("%d orders are counted, and %d were sent", sum, s.sent)
		}
		return sum == s.sent
	})
	return rows
}

// finish closes the remaining windows.
func (s *sales) finish() {
	s.t.Helper()
	_, err := millrace.RunToEnd(s.t.Context(), s.topology(false), s.config(0), processor.End{Finish: true})
	s.must(err)
}

// records returns the records of a topic by partition.
func (s *sales) records(name string) (all [salesPartitions][]plan.Raw) {
	s.t.Helper()
	log, err := s.cluster.Log(s.t.Context(), name)
	s.must(err)
	for n, r := range s.cluster.Readers(log, log.Starts, log.Ends) {
		s.must(kafkaio.Each(s.t.Context(), r, func(r *plan.Raw) error { all[n] = append(all[n], *r); return nil }))
	}
	return all
}

// rows returns the table that a topic holds.
func (s *sales) rows(name string) map[string]int64 {
	s.t.Helper()
	rows := map[string]int64{}
	for _, partition := range s.records(name) {
		for _, r := range partition {
			if delete(rows, string(r.Key)); r.Value != nil {
				rows[string(r.Key)] = int64(binary.BigEndian.Uint64(r.Value))
			}
		}
	}
	return rows
}

// alerts returns the sorted alerts, without the abandoned ones.
func (s *sales) alerts(abandoned []restore.Range) (all []string) {
	for n, partition := range s.records(s.topic("alerts")) {
		for _, r := range partition {
			if !slices.ContainsFunc(abandoned, func(a restore.Range) bool { return int(a.Partition) == n && a.From <= r.Offset && r.Offset < a.To }) {
				all = append(all, string(r.Value))
			}
		}
	}
	slices.Sort(all)
	return all
}

// snapshotUnderLoad takes snapshots while orders arrive, until one has records that wait in the repartition topic.
func (s *sales) snapshotUnderLoad(dir string) (saved *savepoint.Savepoint) {
	s.t.Helper()
	ctx, stop := context.WithCancel(s.t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil && s.send(10) == nil; {
			<-tick
		}
	})
	s.await("a savepoint has waiting records", func() bool {
		out, err := command(s.t, "app", "snapshot", s.app, dir, "-b", s.broker, "--http", strings.TrimSuffix(s.running[1].ConsoleURL(), "/"))
		if err != nil || !strings.Contains(out, "processing paused for") {
			s.t.Fatal(out, err)
		}
		saved, err = savepoint.Open(dir, s.app)
		s.must(err)
		waiting := 0
		for _, p := range saved.Topic(s.app + "-by-region-repartition").Partitions {
			s.must(saved.Unprocessed(&p, func(*plan.Raw) error { waiting++; return nil }))
		}
		return waiting > 0
	})
	return saved
}

func (s *sales) restore(dir string, flags ...string) (r restore.Report) {
	s.t.Helper()
	out, err := command(s.t, append([]string{"app", "restore", s.app, dir, "-b", s.broker, "--json"}, flags...)...)
	s.must(cmp.Or(err, json.Unmarshal([]byte(out), &r)))
	return r
}

func same[T any](t *testing.T, what string, want, got T) {
	t.Helper()
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func TestGoingBackUndoesABug(t *testing.T) {
	for _, guarantee := range []processor.Guarantee{processor.ExactlyOnce, processor.AtLeastOnce} {
		t.Run(guarantee.String(), func(t *testing.T) {
			t.Parallel()
			goBack(t, newBrokerOverTCP(t), guarantee)
		})
	}
}

func TestIntegrationGoingBackUndoesABug(t *testing.T) {
	goBack(t, kafkatest.Shared(t).Addr, processor.ExactlyOnce)
}

func goBack(t *testing.T, broker string, guarantee processor.Guarantee) {
	begin, dir := time.Now().Add(-24*time.Hour).Truncate(time.Hour).UnixMilli(), t.TempDir()
	s := newSales(t, broker, "sales", begin, guarantee)
	s.must(s.send(2000))
	s.start(false)
	s.catchUp()
	saved := s.snapshotUnderLoad(dir)
	s.must(s.send(500))
	s.catchUp()
	s.stop()

	s.start(true)
	s.must(s.send(2000))
	if rows := s.catchUp(); rows["region3?"] == 0 {
		t.Fatalf("the bug has no effect: %v", rows)
	}
	if out, err := command(t, "app", "restore", s.app, dir, "-b", broker); err == nil || !strings.Contains(err.Error(), "stop them first") {
		t.Fatalf("restore of a running application: %s, %v", out, err)
	}
	s.stop()
	minutes := s.records(s.topic("minutes"))
	dry := s.restore(dir, "--dry-run")
	same(t, "minutes after a dry run", minutes, s.records(s.topic("minutes")))
	report := s.restore(dir, "--force")
	dry.Executed = true
	same(t, "report of the dry run", report, dry)
	same(t, "deleted topics", []string{s.app + "-debug-changelog"}, report.Deleted)
	same(t, "output table and store after the return", s.rows(s.app+"-totals-changelog"), s.rows(s.topic("totals")))

	s.start(false)
	s.must(s.send(500))
	stores := s.catchUp()
	s.stop()
	s.finish()

	right := newSales(t, broker, "right", begin, guarantee)
	right.must(right.send(int(s.sent)))
	right.finish()
	if len(right.alerts(nil)) < 100 || len(right.rows(right.topic("minutes"))) < 50 {
		t.Fatal("the run without the bug has too few results")
	}
	same(t, "store", right.rows(right.topic("totals")), stores)
	same(t, "totals", right.rows(right.topic("totals")), s.rows(s.topic("totals")))
	same(t, "minutes", right.rows(right.topic("minutes")), s.rows(s.topic("minutes")))
	same(t, "alerts", right.alerts(nil), s.alerts(report.Abandoned))
	checkUntouched(t, saved.Topic(s.topic("minutes")), s.records(s.topic("minutes")))
}

// checkUntouched checks that no window that had closed at the savepoint was written again.
func checkUntouched(t *testing.T, was *savepoint.Topic, records [salesPartitions][]plan.Raw) {
	closed := map[string]bool{}
	for n, partition := range records {
		for _, r := range partition {
			if closed[string(r.Key)] {
				t.Errorf("window %q was written again at offset %d", r.Key, r.Offset)
			}
			closed[string(r.Key)] = r.Offset < was.Partitions[n].End
		}
	}
	if !slices.ContainsFunc(was.Partitions, func(p savepoint.Partition) bool { return p.End > 0 }) {
		t.Error("no window had closed at the savepoint")
	}
}

func TestASavepointNeedsNeitherFilesNorARunningApplication(t *testing.T) {
	broker, dir := newBrokerOverTCP(t), t.TempDir()
	inMemory := runVisits(t, broker, "")
	visit(t, inMemory, 10)
	take := func(broker string) (string, error) {
		return command(t, "app", "snapshot", "visits-app", dir, "-b", broker, "--http", strings.TrimSuffix(inMemory.ConsoleURL(), "/"))
	}
	if out, err := take(newBrokerOverTCP(t)); err == nil || !strings.Contains(err.Error(), "has never run there") {
		t.Errorf("with other brokers: %q, %v", out, err)
	}
	if out, err := take(broker); err != nil || !strings.HasPrefix(out, "savepoint of ") || !strings.Contains(out, "paused") {
		t.Errorf("with stores in memory: %q, %v", out, err)
	}
	if err := inMemory.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	if out, err := take(broker); err != nil || !strings.HasPrefix(out, "savepoint of ") || strings.Contains(out, "paused") {
		t.Errorf("when it is stopped: %q, %v", out, err)
	}
	if out, err := command(t, "app", "restore", "visits-app", dir, "-b", broker); err != nil || !strings.Contains(out, "INPUT TO READ AGAIN") {
		t.Errorf("restore: %q, %v", out, err)
	}
}
