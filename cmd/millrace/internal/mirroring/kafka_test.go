// SPDX-License-Identifier: Apache-2.0

package mirroring

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// role makes the test binary a mirror or a broker, which ends with its standard input.
const role = "MILLRACE_TEST_ROLE"

func TestMain(m *testing.M) {
	var err error
	switch os.Getenv(role) {
	case "":
		os.Exit(m.Run())
	case "broker":
		_, err = broker.Open(context.Background(), broker.Config{Dir: os.Args[1], Listen: os.Args[2]})
	case "mirror":
		go func() { panic(New(new(cli.Flags)).Execute()) }()
	}
	if err != nil {
		panic(err)
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// spawn starts a process, and returns a function that kills it.
func spawn(t *testing.T, log *os.File, as string, args ...string) (kill func()) {
	cmd := exec.Command(must(os.Executable())(t), args...)
	cmd.Env, cmd.Stderr = append(os.Environ(), role+"="+as), log
	must(cmd.StdinPipe())(t)
	must(0, cmd.Start())(t)
	kill = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	t.Cleanup(kill)
	return kill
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

// await polls until check finds no difference.
func await(t *testing.T, what string, check func() (diff string)) {
	t.Helper()
	for deadline := time.Now().Add(4 * time.Minute); ; <-time.After(50 * time.Millisecond) {
		diff := check()
		if diff == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %.3000s", what, diff)
		}
	}
}

const partitions = 3

// A site is a cluster with a topic orders, and a consumer that reads it and the other site's copy from their start.
type site struct {
	t                  *testing.T
	alias, addr, other string
	admin              *kadm.Client

	mu   sync.Mutex
	read map[string][partitions][]*kgo.Record // committed records, by topic
}

func newSite(t *testing.T, alias, addr, other string) *site {
	s := &site{t: t, alias: alias, addr: addr, other: other, read: map[string][partitions][]*kgo.Record{}}
	client := s.connect(kgo.ConsumeTopics("orders", other+".orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	s.admin = kadm.NewClient(client)
	await(t, alias+" serves", func() string { return cmp.Diff("<nil>", fmt.Sprint(client.Ping(t.Context()))) })
	must(s.admin.CreateTopic(t.Context(), partitions, 1, map[string]*string{"retention.ms": new("123456789")}, "orders"))(t)
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	reading.Go(func() {
		for t.Context().Err() == nil {
			client.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
				s.mu.Lock()
				defer s.mu.Unlock()
				topic := s.read[r.Topic]
				topic[r.Partition] = append(topic[r.Partition], r)
				s.read[r.Topic] = topic
			})
		}
	})
	return s
}

func (s *site) connect(opts ...kgo.Opt) *kgo.Client {
	client := must(kgo.NewClient(append(opts, kgo.SeedBrokers(s.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(time.Second))...))(s.t)
	s.t.Cleanup(client.Close)
	return client
}

func (s *site) records(topic string, partition int) []*kgo.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.read[topic][partition]
}

// trade writes transactions until ctx ends, and aborts some. The last one has a record "end" for each partition.
func (s *site) trade(ctx context.Context, r *rand.Rand) {
	connect := func() *kgo.Client {
		codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
		return s.connect(kgo.TransactionalID("shop"), kgo.ProducerBatchCompression(codecs[r.IntN(3)]))
	}
	for client, n, done := connect(), 0, false; !done && s.t.Context().Err() == nil; <-time.After(20 * time.Millisecond) {
		last := ctx.Err() != nil
		var records []*kgo.Record
		for i := range int32(partitions + r.IntN(30)) {
			n++
			records = append(records, &kgo.Record{
				Topic: "orders", Partition: i % partitions, Key: fmt.Append(nil, n), Value: []byte(strings.Repeat(s.alias, 20)),
				Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, n)}},
			})
		}
		for p := int32(0); last && p < partitions; p++ {
			records = append(records, &kgo.Record{Topic: "orders", Partition: p, Key: []byte("end")})
		}
		err := client.BeginTransaction()
		if err == nil {
			err = client.ProduceSync(s.t.Context(), records...).FirstErr()
		}
		if err == nil {
			err = client.EndTransaction(s.t.Context(), kgo.TransactionEndTry(last || r.IntN(4) > 0))
		}
		if done = last && err == nil; err != nil {
			client.Close()
			client = connect()
		}
	}
}

func contents(records []*kgo.Record) string {
	var b strings.Builder
	for _, r := range records {
		fmt.Fprintf(&b, "%s %.4s %s %d\n", r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli())
	}
	return b.String()
}

func TestIntegrationBothWaysWithApacheKafkaUnderKills(t *testing.T) {
	long, kills := testkit.Long(), 3
	if long {
		kills = 30
	}
	r := testkit.Rand(t)
	kafka := kafkatest.Start(t)
	log := must(os.Create(filepath.Join(t.TempDir(), "log")))(t)
	t.Cleanup(func() {
		if said, _ := os.ReadFile(log.Name()); t.Failed() || testing.Verbose() {
			t.Logf("the processes said:\n%s", said)
		}
		log.Close()
	})
	dir, addr := t.TempDir(), must(kafkanode.FreeAddrs(1))(t)[0]
	killBroker := spawn(t, log, "broker", dir, addr)
	west, east := newSite(t, "west", addr, "east"), newSite(t, "east", kafka.Addr, "west")

	ctx, stopLoad := context.WithCancel(t.Context())
	var load sync.WaitGroup
	t.Cleanup(load.Wait)
	for _, s := range []*site{west, east} {
		r := rand.New(rand.NewPCG(r.Uint64(), 0))
		load.Go(func() { s.trade(ctx, r) })
	}
	args := []string{
		"--from", "west=" + west.addr, "--to", "east=" + east.addr, "--both", "--sync-groups",
		"--set", "commit.interval.ms=100", "--set", "emit.checkpoints.interval.seconds=1",
	}
	for i := range kills {
		kill := spawn(t, log, "mirror", args...)
		for _, s := range []*site{west, east} {
			before := len(s.records(s.other+".orders", 0))
			await(t, "copies on "+s.alias, func() string { return cmp.Diff(true, len(s.records(s.other+".orders", 0)) > before) })
		}
		<-time.After(time.Duration(r.IntN(200)) * time.Millisecond)
		switch {
		case i%5 == 1:
			killBroker()
			killBroker = spawn(t, log, "broker", dir, addr)
		case i%15 == 7:
			kafka.Kill()
			kafka.Fence(t)
			kafka.Restart(t)
		}
		kill()
	}
	spawn(t, log, "mirror", args...)
	stopLoad()
	load.Wait()

	want := checkSites(t, r, west, east) + checkSites(t, r, east, west)
	jars := must(filepath.Glob(filepath.Join(must(kafkanode.Jars("connect", "MirrorMaker 2", "test", "conformance", "connect", "pom.xml"))(t), "*.jar")))(t)
	remote := kafkatest.Java(t, "testdata/Remote.java", jars...)
	await(t, "what MirrorMaker 2's classes read (-want +got)", func() string {
		got, err := remote(east.addr, "west", "of-west", west.addr, "east", "of-east").Output()
		if exit, ok := err.(*exec.ExitError); ok { //nolint:errorlint // Output does not wrap it
			t.Fatalf("%v\n%s", err, exit.Stderr)
		}
		return cmp.Diff(want, string(got))
	})
}

// checkSites compares the orders of one site with their copies, and has a group move there and another move back. It
// returns what testdata/Remote.java must print about the target.
func checkSites(t *testing.T, r *rand.Rand, from, to *site) string {
	name, there, back := from.alias+".orders", "of-"+from.alias, "back-to-"+from.alias
	var offsets, syncs []string
	for p := range partitions {
		var originals, copies []*kgo.Record
		for _, s := range []struct {
			*site
			topic string
			into  *[]*kgo.Record
		}{{from, "orders", &originals}, {to, name, &copies}, {to, "orders", new([]*kgo.Record)}, {from, to.alias + ".orders", new([]*kgo.Record)}} {
			await(t, "the end of "+s.topic+" on "+s.alias, func() string {
				*s.into = s.records(s.topic, p)
				return cmp.Diff(true, len(*s.into) > 0 && string((*s.into)[len(*s.into)-1].Key) == "end")
			})
		}
		if diff := cmp.Diff(contents(originals), contents(copies)); diff != "" {
			t.Fatalf("%s-%d (-originals +copies):\n%s", name, p, diff)
		}
		next := 1 + r.IntN(len(copies)-1)
		from.commit(there, "orders", p, originals[next-1].Offset+1)
		to.commit(back, name, p, copies[next-1].Offset+1)
		defer to.awaitOffset(there, name, p, copies[next].Offset)
		defer from.awaitOffset(back, "orders", p, originals[next].Offset)
		offsets = append(offsets, fmt.Sprintf("%s-%d=%d:note", name, p, copies[next].Offset))
		ours, theirs := to.records("orders", p), from.records(to.alias+".orders", p)
		syncs = append(syncs, fmt.Sprintf("orders-%d=%d:%d", p, ours[len(ours)-1].Offset, theirs[len(theirs)-1].Offset))
	}
	if configs := must(to.admin.DescribeTopicConfigs(t.Context(), name))(t)[0].Configs; !slices.ContainsFunc(configs, func(c kadm.Config) bool {
		return c.Key == "retention.ms" && c.MaybeValue() == "123456789"
	}) {
		t.Errorf("%s lacks the retention of its topic", name)
	}
	t.Logf("%s-0 has %d records", name, len(to.records(name, 0)))
	return fmt.Sprintf("upstream [%[1]s] hops 1\noffsets [%[3]s]\nheartbeat %[2]s->%[1]s true\nsyncs {%[4]s}\n", from.alias, to.alias, strings.Join(offsets, ", "), strings.Join(syncs, ", "))
}

func (s *site) commit(group, topic string, partition int, offset int64) {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, Partition: int32(partition), At: offset, LeaderEpoch: -1, Metadata: "note"})
	await(s.t, "commit", func() string {
		return cmp.Diff("<nil>", fmt.Sprint(s.admin.CommitAllOffsets(s.t.Context(), group, offsets)))
	})
}

func (s *site) awaitOffset(group, topic string, partition int, want int64) {
	await(s.t, fmt.Sprintf("offset of %s in %s-%d on %s (-want +got)", group, topic, partition, s.alias), func() string {
		offsets, _ := s.admin.FetchOffsets(s.t.Context(), group)
		got, _ := offsets.Lookup(topic, int32(partition))
		return cmp.Diff(want, got.At)
	})
}
