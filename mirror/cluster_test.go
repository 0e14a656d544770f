// SPDX-License-Identifier: Apache-2.0

package mirror_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/sys/vnet"
	"github.com/millrace/millrace/mirror"
)

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// A site is a cluster in the test's bubble, and a client that may do everything.
type site struct {
	t *testing.T
	mirror.Cluster
	dial   dialer
	broker *broker.Broker // nil for a cluster of three
	client *kgo.Client
	admin  *kadm.Client
}

func newSite(t *testing.T, alias string, change ...func(*broker.Config)) *site {
	t.Helper()
	cfg := broker.Config{
		Dir: "/data", Listen: alias + ":9092", Logger: slog.New(slog.DiscardHandler), OffsetsPartitions: 1, TransactionPartitions: 1,
		ListenFunc: func(_, addr string) (net.Listener, error) { return vnet.Listen(addr), nil },
	}
	for _, c := range change {
		c(&cfg)
	}
	b := must(broker.Open(vfs.NewContext(t.Context(), vfs.NewCrashMem()), cfg))(t)
	t.Cleanup(func() { b.Close() })
	s := siteAt(t, alias, strings.Join(b.Bootstrap(), ","), b.Dial)
	s.broker = b
	return s
}

func siteAt(t *testing.T, alias, brokers string, dial dialer) *site {
	s := &site{t: t, dial: dial, Cluster: mirror.Cluster{Alias: alias, Brokers: brokers, ClientOptions: []kgo.Opt{kgo.Dialer(dial)}}}
	s.client = s.connect()
	s.admin = kadm.NewClient(s.client)
	return s
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func (s *site) connect(opts ...kgo.Opt) *kgo.Client {
	client := must(kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(strings.Split(s.Brokers, ",")...), kgo.Dialer(s.dial), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(10 * time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, opts...)...))(s.t)
	s.t.Cleanup(client.Close)
	return client
}

// create makes a topic with configs given as names and values in turn.
func (s *site) create(topic string, partitions int32, configs ...string) {
	s.t.Helper()
	all := map[string]*string{}
	for i := 0; i < len(configs); i += 2 {
		all[configs[i]] = &configs[i+1]
	}
	must(s.admin.CreateTopic(s.t.Context(), partitions, -1, all, topic))(s.t)
}

func (s *site) remove(topic string) {
	s.t.Helper()
	must(s.admin.DeleteTopic(s.t.Context(), topic))(s.t)
	s.client.PurgeTopicsFromClient(topic)
}

func (s *site) produce(records ...*kgo.Record) {
	s.t.Helper()
	if err := s.client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

// write sends values to partition 0, each in a batch of its own and with itself as its key.
func (s *site) write(topic string, values ...string) {
	s.t.Helper()
	for _, v := range values {
		s.produce(&kgo.Record{Topic: topic, Key: []byte(v), Value: []byte(v)})
	}
}

// read returns the committed records of a partition, none if it does not exist.
func (s *site) read(topic string, partition int32) (all []*kgo.Record) {
	ends, _ := s.admin.ListCommittedOffsets(s.t.Context(), topic)
	end, ok := ends.Lookup(topic, partition)
	if !ok || end.Err != nil || end.Offset == 0 {
		return nil
	}
	client := s.connect(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	for next := int64(0); next < end.Offset && ctx.Err() == nil; {
		for _, r := range client.PollFetches(ctx).Records() {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				all = append(all, r)
			}
		}
	}
	return all
}

func valuesOf(records []*kgo.Record) (values []string) {
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return values
}

// awaitValues waits until partition 0 of a topic has just these values.
func (s *site) awaitValues(topic string, want ...string) {
	s.t.Helper()
	await(s.t, topic+" of "+s.Alias, want, func() []string { return valuesOf(s.read(topic, 0)) })
}

// offsetOf returns the offset of the record with a value.
func (s *site) offsetOf(topic, value string) int64 {
	s.t.Helper()
	for _, r := range s.read(topic, 0) {
		if string(r.Value) == value {
			return r.Offset
		}
	}
	s.t.Fatalf("%s of %s has no record %s", topic, s.Alias, value)
	return 0
}

func (s *site) commit(group, topic string, partition int32, offset int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, Partition: partition, At: offset, LeaderEpoch: -1})
	if err := s.admin.CommitAllOffsets(s.t.Context(), group, offsets); err != nil {
		s.t.Fatal(err)
	}
}

// unread returns the values that a group would read in a partition, or "no offset".
func (s *site) unread(group, topic string, partition int32) []string {
	offsets, _ := s.admin.FetchOffsets(s.t.Context(), group)
	at, ok := offsets.Lookup(topic, partition)
	if !ok {
		return []string{"no offset"}
	}
	return valuesFrom(s.read(topic, partition), at.At)
}

func valuesFrom(records []*kgo.Record, offset int64) []string {
	for len(records) > 0 && records[0].Offset < offset {
		records = records[1:]
	}
	return valuesOf(records)
}

func (s *site) awaitUnread(group, topic string, want ...string) {
	s.t.Helper()
	await(s.t, fmt.Sprintf("what group %s has not read of %s on %s", group, topic, s.Alias), want, func() []string { return s.unread(group, topic, 0) })
}

func (s *site) config(topic, name string) string {
	described, _ := s.admin.DescribeTopicConfigs(s.t.Context(), topic)
	for _, d := range described {
		for _, c := range d.Configs {
			if c.Key == name {
				return c.MaybeValue()
			}
		}
	}
	return ""
}

func (s *site) alter(topic string, op kadm.IncrementalOp, name, value string) {
	s.t.Helper()
	must(struct{}{}, must(s.admin.AlterTopicConfigs(s.t.Context(), []kadm.AlterConfig{{Op: op, Name: name, Value: &value}}, topic))(s.t)[0].Err)(s.t)
}

// await polls until a value is the wanted one.
func await[T any](t *testing.T, what string, want T, get func() T) {
	t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); ; pass(time.Second) {
		diff := cmp.Diff(want, get())
		if diff == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s (-want +got):\n%s", what, diff)
		}
	}
}

// pass lets time of the bubble go by.
func pass(d time.Duration) { <-time.After(d) }

// A process is a running mirror.
type process struct {
	stop func()

	mu  sync.Mutex
	log bytes.Buffer
}

func (p *process) Write(line []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log.Write(line)
}

func (p *process) said() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log.String()
}

func (p *process) awaitLine(t *testing.T, part string) {
	t.Helper()
	await(t, "the log has "+part, true, func() bool { return strings.Contains(p.said(), part) })
}

func start(t *testing.T, flows ...mirror.Flow) *process {
	return startWith(t, mirror.Config{Flows: flows})
}

func startWith(t *testing.T, cfg mirror.Config) *process {
	ctx, cancel := context.WithCancel(t.Context())
	p, done := &process{}, make(chan error, 1)
	cfg.Logger = slog.New(slog.NewTextHandler(p, nil))
	go func() { done <- mirror.Run(ctx, cfg) }()
	p.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run() = %v", err)
		}
	})
	t.Cleanup(func() {
		if p.stop(); t.Failed() {
			t.Logf("a mirror's log:\n%s", p.said())
		}
	})
	return p
}

func flow(from, to *site) mirror.Flow {
	return mirror.Flow{Source: from.Cluster, Target: to.Cluster, SyncGroups: true}
}

// both returns a flow and its opposite.
func both(f mirror.Flow) []mirror.Flow {
	back := f
	back.Source, back.Target = f.Target, f.Source
	return []mirror.Flow{f, back}
}

func partitionStatus(t *testing.T, f mirror.Flow, topic string) mirror.PartitionStatus {
	for _, p := range must(mirror.ReadStatus(t.Context(), f))(t).Partitions {
		if p.Topic == topic {
			return p
		}
	}
	return mirror.PartitionStatus{}
}
