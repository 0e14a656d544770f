// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/encoding/rawbytes"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// onBrokers runs a test on the bundled broker and on Apache Kafka, by batches and by the
// client's records.
func onBrokers(t *testing.T, test func(t *testing.T, cfg kafkaio.Config)) {
	for name, byRecord := range map[string]bool{"batches": false, "records": true} {
		t.Run("bundled/"+name, func(t *testing.T) {
			cfg := bundled(t)
			cfg.ByRecord = byRecord
			test(t, cfg)
		})
		t.Run("kafka/"+name, func(t *testing.T) {
			testkit.OnlyLong(t)
			test(t, kafkaio.Config{
				Brokers: []string{kafkatest.Shared(t).Addr}, Group: "link-test-" + name, ByRecord: byRecord,
			})
		})
	}
}

func bundled(t *testing.T, with ...func(*broker.Config)) kafkaio.Config {
	t.Helper()
	cfg := broker.Config{Logger: slog.New(slog.DiscardHandler)}
	for _, w := range with {
		w(&cfg)
	}
	b, err := broker.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return kafkaio.Config{Brokers: []string{b.Addr()}, Group: "link-test", Dialer: b.Dial}
}

func open(t *testing.T, cfg kafkaio.Config) *kafkaio.Kafka {
	t.Helper()
	k, err := kafkaio.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return k
}

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func create(t *testing.T, k *kafkaio.Kafka, name string, partitions int32, configs map[string]string) kafkaio.Topic {
	t.Helper()
	ctx := within(t, testkit.Limit(10*time.Second))
	nt := []kafkaio.NewTopic{{Name: name, Partitions: partitions, Replication: -1, Configs: configs}}
	for range 2 { // a topic that exists is no error
		if err := k.CreateTopics(ctx, nt); err != nil {
			t.Fatal(err)
		}
	}
	found, err := k.Topics(ctx, name, "no-such-topic")
	for err == nil && len(found) == 0 { // a new topic takes a moment to be known
		found, err = k.Topics(ctx, name, "no-such-topic")
	}
	if err != nil {
		t.Fatal(err)
	}
	if len(found) != 1 || found[name].Partitions != partitions {
		t.Fatalf("topics %v, want %s with %d partitions alone", found, name, partitions)
	}
	return found[name]
}

// barrier waits for all that was appended.
func barrier(t *testing.T, l kafkaio.Producer) error {
	t.Helper()
	done := make(chan error, 1)
	l.Barrier(func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-within(t, testkit.Limit(20*time.Second)).Done():
		t.Fatal("the barrier is not reached within 20 s")
		return nil
	}
}

func read(t *testing.T, r kafkaio.Reader) ([]plan.Raw, kafkaio.Position) {
	t.Helper()
	var all []plan.Raw
	for {
		recs, next, err := r.Next(within(t, testkit.Patience))
		if errors.Is(err, io.EOF) {
			return all, next
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, recs...)
	}
}

func TestWhatALaneAppendsAReaderReads(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		topic := cfg.Group + "-lane"
		k := open(t, cfg)
		info := create(t, k, topic, 3, nil)
		l := k.Producer()
		d := kafkaio.NewDest(topic, 1)
		if err := barrier(t, l); err != nil || d.Last() != -1 {
			t.Fatalf("barrier of nothing: %v, last offset %d", err, d.Last())
		}
		want := []plan.Raw{
			{Key: []byte("k"), Value: []byte("v"), Timestamp: 7, Headers: []plan.Header{{Key: "h", Value: []byte("x")}, {Key: "null"}}},
			{Key: nil, Value: []byte{}, Timestamp: 8},
			{Key: []byte{}, Value: nil, Timestamp: 9},
			{Key: []byte("large"), Value: []byte(strings.Repeat("x", 100_000)), Timestamp: 10},
		}
		for i := range 1000 { // some slabs
			want = append(want, plan.Raw{Key: fmt.Appendf(nil, "k%d", i), Value: []byte("v"), Timestamp: int64(i)})
		}
		scratch := make([]byte, 0, 200)
		for _, r := range want {
			key := r.Key
			if key != nil {
				key = append(scratch[:0], r.Key...) // the lane must not keep it
				if len(r.Key) == 0 {
					key = []byte{}
				}
			}
			headers := plan.CloneHeaders(r.Headers) // nor these
			if err := l.Append(d, key, r.Value, r.Timestamp, headers); err != nil {
				t.Fatal(err)
			}
			for _, h := range headers {
				clear(rawbytes.Bytes(&h.Key))
				clear(h.Value)
			}
		}
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		if last := d.Last(); last != int64(len(want)-1) {
			t.Errorf("last acknowledged offset %d, want %d", last, len(want)-1)
		}
		p := kafkaio.Partition{Topic: topic, Num: 1}
		ranges, err := k.Ranges(within(t, testkit.Patience), []kafkaio.Partition{p, {Topic: topic, Num: 0}})
		if err != nil {
			t.Fatal(err)
		}
		if r := ranges[p]; r != (kafkaio.Range{End: int64(len(want))}) {
			t.Errorf("range %v, want 0 to %d", r, len(want))
		}
		got, next := read(t, k.Read(p, info.ID, 0, ranges[p].End))
		if next.Offset != ranges[p].End || next.Epoch < 0 {
			t.Errorf("position at the end %v, want offset %d with an epoch", next, ranges[p].End)
		}
		for i := range got {
			if got[i].Offset != int64(i) {
				t.Fatalf("record %d has offset %d", i, got[i].Offset)
			}
			got[i].Offset, got[i].Epoch = 0, 0
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("records (-want +got):\n%s", diff)
		}
		end, err := k.EpochEnd(within(t, testkit.Patience), p, next.Epoch)
		if err != nil || end.Offset != int64(len(want)) {
			t.Errorf("end of epoch %d: %v, %v; want %d", next.Epoch, end, err, len(want))
		}
	})
}

func TestAReaderTellsOfRecordsThatAreDeleted(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		topic := cfg.Group + "-purged"
		k := open(t, cfg)
		info := create(t, k, topic, 1, map[string]string{"cleanup.policy": "delete", "delete.retention.ms": "1234"})
		l, d, p := k.Producer(), kafkaio.NewDest(topic, 0), kafkaio.Partition{Topic: topic}
		for range 10 {
			if err := l.Append(d, nil, []byte("v"), 1, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		ctx := within(t, testkit.Patience)
		if err := k.DeleteRecords(ctx, map[kafkaio.Partition]int64{p: 6}); err != nil {
			t.Fatal(err)
		}
		_, _, err := k.Read(p, info.ID, 2, 10).Next(ctx)
		if _, ok := errors.AsType[*kafkaio.OutOfRangeError](err); !ok {
			t.Errorf("reading from offset 2: %v, want *OutOfRangeError", err)
		}
		if got, _ := read(t, k.Read(p, info.ID, 6, 9)); len(got) != 3 || got[2].Offset != 8 {
			t.Errorf("reading 6 to 9 gives %d records", len(got))
		}
		if v, err := k.TopicConfig(ctx, topic, "delete.retention.ms"); err != nil || v != "1234" {
			t.Errorf("delete.retention.ms is %q (%v), want 1234", v, err)
		}
	})
}

func TestIntegrationAReaderEndsBehindMarkersOfTransactions(t *testing.T) {
	cfg := kafkaio.Config{Brokers: []string{kafkatest.Shared(t).Addr}, Group: "link-test"}
	k := open(t, cfg)
	info := create(t, k, "txn", 1, nil)
	cl, err := kgo.NewClient(append(cfg.ClientOptions(), kgo.TransactionalID("t"), kgo.DefaultProduceTopic("txn"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx := within(t, testkit.Patience)
	for _, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := cl.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := cl.EndTransaction(ctx, commit); err != nil {
			t.Fatal(err)
		}
	}
	p := kafkaio.Partition{Topic: "txn"}
	for end := int64(0); end != 6; { // two records and a marker each; the last one comes late
		ranges, err := k.Ranges(ctx, []kafkaio.Partition{p})
		if err != nil {
			t.Fatal(err)
		}
		end = ranges[p].End
	}
	if got, next := read(t, k.Read(p, info.ID, 0, 6)); len(got) != 2 || next.Offset != 6 {
		t.Errorf("%d records up to offset %d, want the 2 that are committed, up to 6", len(got), next.Offset)
	}
}

// seat is a member with its events.
type seat struct {
	kafkaio.Member
	k      *kafkaio.Kafka
	events chan string

	mu    sync.Mutex
	owned map[kafkaio.Partition]bool
}

func sit(t *testing.T, cfg kafkaio.Config, topic, instance string) *seat {
	t.Helper()
	return sitting(t, cfg, kafkaio.MemberConfig{Topics: []string{topic}, Instance: instance})
}

// sitting joins with handlers of its own.
func sitting(t *testing.T, cfg kafkaio.Config, mc kafkaio.MemberConfig) *seat {
	t.Helper()
	s := &seat{k: open(t, cfg), events: make(chan string, 100), owned: map[kafkaio.Partition]bool{}}
	if !testkit.Virtual() && mc.SessionTimeout == 0 && mc.RebalanceTimeout == 0 { // a test that waits for one of them fails
		mc.SessionTimeout, mc.RebalanceTimeout = testkit.Never, testkit.Never
	}
	joined := make(chan struct{})
	mc.Assigned = func(parts []kafkaio.Partition) {
		<-joined
		s.set(parts, true)
		s.Resume(parts...)
		s.events <- "assigned"
	}
	mc.Revoked = func(parts []kafkaio.Partition) { s.set(parts, false); s.events <- "revoked" }
	mc.Lost = func(parts []kafkaio.Partition) { s.set(parts, false); s.events <- "lost" }
	m, err := s.k.Join(mc)
	if err != nil {
		t.Fatal(err)
	}
	s.Member = m
	close(joined)
	return s
}

func (s *seat) set(parts []kafkaio.Partition, on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range parts {
		s.owned[p] = on
		if !on {
			delete(s.owned, p)
		}
	}
}

// await polls until ok, which looks at what the member owns and has read.
func (s *seat) await(t *testing.T, what string, ok func(owned int, read []plan.Raw) bool) {
	t.Helper()
	ctx := within(t, testkit.Limit(20*time.Second))
	var all []plan.Raw
	for {
		poll, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		batches, err := s.Poll(poll)
		cancel()
		if err != nil && poll.Err() == nil {
			t.Fatal(err)
		}
		for _, b := range batches {
			all = append(all, b.Records...)
		}
		s.Delivered()
		s.mu.Lock()
		n := len(s.owned)
		s.mu.Unlock()
		if ok(n, all) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s: not in time", what)
		}
	}
}

func owns(want int) func(int, []plan.Raw) bool {
	return func(owned int, _ []plan.Raw) bool { return owned == want }
}

func TestMembersReadCommitAndLeave(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		cfg.Group += "-members"
		topic := cfg.Group
		k := open(t, cfg)
		create(t, k, topic, 4, nil)
		l, d := k.Producer(), kafkaio.NewDest(topic, 2)
		for i := range 5 {
			if err := l.Append(d, []byte{byte(i)}, []byte("v"), 1, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		first := sit(t, cfg, topic, "static-1")
		var seen []plan.Raw
		first.await(t, "records", func(owned int, read []plan.Raw) bool { seen = read; return owned == 4 && len(read) == 5 })
		p := kafkaio.Partition{Topic: topic, Num: 2}
		ctx := within(t, testkit.Patience)
		offsets := map[kafkaio.Partition]kafkaio.Position{p: {Offset: 3, Epoch: seen[2].Epoch}, {Topic: topic, Num: 99}: {Offset: 1}}
		if err := first.Commit(ctx, offsets); err != nil {
			t.Fatal(err)
		}
		got, err := k.Committed(ctx, []kafkaio.Partition{p, {Topic: topic}})
		if err != nil || len(got) != 1 || got[p].Offset != 3 {
			t.Errorf("committed %v (%v), want offset 3 of %s alone", got, err, p)
		}
		if err := first.Leave(ctx, false); err != nil {
			t.Fatal(err)
		}
		if err := first.Commit(ctx, offsets); err != nil { // it owns nothing: nothing is sent
			t.Fatal(err)
		}
		second := sit(t, cfg, topic, "static-2")
		second.await(t, "partitions of the member that left, before its session ends", func(owned int, read []plan.Raw) bool {
			return owned == 4 && len(read) == 2 && read[0].Offset == 3
		})
		if err := second.Leave(ctx, true); err != nil {
			t.Fatal(err)
		}
		again := sit(t, cfg, topic, "static-2")
		again.await(t, "partitions of the member that stayed", owns(4))
		if err := again.Leave(ctx, false); err != nil {
			t.Fatal(err)
		}
	})
}

func TestPausedPartitionsBringNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := bundled(t)
		k := open(t, cfg)
		create(t, k, "paused", 1, nil)
		s := sit(t, cfg, "paused", "")
		s.await(t, "partition", owns(1))
		p := kafkaio.Partition{Topic: "paused"}
		s.Pause(p)
		l, d := k.Producer(), kafkaio.NewDest("paused", 0)
		if err := l.Append(d, nil, []byte("v"), 1, nil); err != nil {
			t.Fatal(err)
		}
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		poll, cancel := context.WithTimeout(t.Context(), 700*time.Millisecond)
		defer cancel()
		for poll.Err() == nil {
			if batches, err := s.Poll(poll); len(batches) > 0 || err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("a paused partition brought %d batches, %v", len(batches), err)
			}
		}
		s.Resume(p)
		s.await(t, "the record", func(_ int, read []plan.Raw) bool { return len(read) == 1 })
		if err := s.Leave(within(t, testkit.Patience), false); err != nil {
			t.Fatal(err)
		}
	})
}

func TestAFailureOfALaneStays(t *testing.T) {
	cfg := bundled(t)
	cfg.Extra = []kgo.Opt{kgo.UnknownTopicRetries(0), kgo.MetadataMinAge(20 * time.Millisecond)}
	k := open(t, cfg)
	l := k.Producer()
	d := kafkaio.NewDest("missing", kafkaio.AnyPartition)
	_ = l.Append(d, nil, []byte("v"), 1, nil) // may know already
	err := barrier(t, l)
	if err == nil || !strings.Contains(err.Error(), "produce to missing") {
		t.Fatalf("barrier answers %v, want an error that names the topic", err)
	}
	if again := l.Append(d, nil, nil, 1, nil); !errors.Is(again, err) {
		t.Errorf("the next append answers %v, want %v", again, err)
	}
	if again := barrier(t, l); !errors.Is(again, err) {
		t.Errorf("the next barrier answers %v, want %v", again, err)
	}
}

// refusing dials an address at which nothing listens.
func refusing(context.Context, string, string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

func TestABrokerThatRefusesIsWaitedFor(t *testing.T) {
	var dials, away, back atomic.Int32
	ctx, cancel := context.WithCancel(within(t, testkit.Patience))
	defer cancel()
	dial := func(dialing context.Context, network, address string) (net.Conn, error) {
		if away.Load() > 0 && dials.Add(1) > 2 { // two more were refused
			cancel()
		}
		return (&net.Dialer{}).DialContext(dialing, network, address)
	}
	k := open(t, kafkaio.Config{Brokers: []string{testkit.FreeAddr(t)}, Group: "g", Dialer: dial, OnUnreachable: func(cause error) {
		if cause != nil {
			away.Add(1)
		} else {
			back.Add(1)
		}
	}})
	if _, err := k.ID(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("ID answers %v, want that it has waited until it was canceled", err)
	}
	if away.Load() != 1 || back.Load() != 0 {
		t.Errorf("told %d times that brokers are away and %d times that they are back, want 1 and 0", away.Load(), back.Load())
	}
}

// The client looks for leaders and coordinators a few times only, within a second.
func TestQuestionsToLeadersWaitToo(t *testing.T) {
	var k *kafkaio.Kafka
	parts := []kafkaio.Partition{{Topic: "t", Num: 0}}
	for name, ask := range map[string]func(context.Context) error{
		"ends":      func(ctx context.Context) error { _, err := k.Ends(ctx, parts); return err },
		"committed": func(ctx context.Context) error { _, err := k.Committed(ctx, parts); return err },
		"epoch end": func(ctx context.Context) error { _, err := k.EpochEnd(ctx, parts[0], 1); return err },
		"configs":   func(ctx context.Context) error { _, err := k.TopicConfig(ctx, "t", "retention.ms"); return err },
		"delete": func(ctx context.Context) error {
			return k.DeleteRecords(ctx, map[kafkaio.Partition]int64{parts[0]: 1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k = open(t, kafkaio.Config{Brokers: []string{"b:1"}, Dialer: refusing, Group: "g"})
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				if err := ask(ctx); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("the answer is %v, want that the deadline was exceeded", err)
				}
			})
		})
	}
}

func TestALaneHoldsAppendsBackWhileTooMuchIsOnItsWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := open(t, kafkaio.Config{Brokers: []string{"b:1"}, Dialer: refusing, Group: "g", MaxInFlight: 1 << 20})
		l, d := k.Producer(), kafkaio.NewDest("t", 0)
		var n atomic.Int64
		ended := make(chan error, 1)
		go func() {
			for {
				if err := l.Append(d, nil, make([]byte, 100), 1, nil); err != nil {
					ended <- err
					return
				}
				n.Add(1)
			}
		}()
		time.Sleep(time.Second) // of the bubble
		if sent := n.Load(); sent == 0 || sent*100 > 2<<20 {
			t.Errorf("%d records were taken with a bound of 1 MiB", sent)
		}
		l.Close()
		if err := <-ended; !errors.Is(err, kafkaio.ErrClosed) {
			t.Errorf("the waiting append answers %v, want ErrClosed", err)
		}
	})
}

func TestConfigSaysAllThatIsWrong(t *testing.T) {
	_, err := kafkaio.Open(kafkaio.Config{SASL: clientconfig.SASL{Mechanism: "OAUTHBEARER"}})
	if err == nil {
		t.Fatal("a configuration without anything is taken")
	}
	for _, want := range []string{"no broker address", "no group id", "needs a token"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("error %q does not say %q", err, want)
		}
	}
	for _, m := range []string{"", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		k, err := kafkaio.Open(kafkaio.Config{Brokers: []string{"b:1"}, Group: "g", SASL: clientconfig.SASL{Mechanism: m, User: "u"}})
		if err != nil {
			t.Errorf("SASL %q: %v", m, err)
			continue
		}
		k.Close()
	}
}

// The partitions of a static member whose process is gone move without the end of its session.
func TestAMemberThatIsGoneYields(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		cfg.Group += "-yields"
		k := open(t, cfg)
		create(t, k, cfg.Group, 4, nil)
		ctx := within(t, testkit.Patience)
		gone := sit(t, cfg, cfg.Group, "gone")
		gone.await(t, "all partitions", owns(4))
		if others, err := k.Yield(ctx, "gone"); err != nil || others {
			t.Errorf("alone, it yields to others: %v, %v", others, err)
		}
		second := sit(t, cfg, cfg.Group, "second")
		joint := make(chan struct{})
		go func() { // it has to give partitions back
			defer close(joint)
			gone.await(t, "half of the partitions", owns(2))
		}()
		second.await(t, "half of the partitions", owns(2))
		<-joint
		gone.k.Close()
		if others, err := k.Yield(ctx, "gone"); err != nil || !others {
			t.Errorf("beside another member, it yields to none: %v, %v", others, err)
		}
		second.await(t, "all partitions", owns(4))
	})
}
