// SPDX-License-Identifier: Apache-2.0

package mirror_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/kafka/acl"
	"github.com/millrace/millrace/mirror"
)

// twoSites runs a test in a bubble with a broker west and a broker east.
func twoSites(t *testing.T, test func(t *testing.T, west, east *site), change ...func(*broker.Config)) {
	synctest.Test(t, func(t *testing.T) { test(t, newSite(t, "west", change...), newSite(t, "east", change...)) })
}

// contents is all that a copy shares with its record.
func contents(records []*kgo.Record) (all []string) {
	for _, r := range records {
		all = append(all, fmt.Sprintf("%#v %#v %#v %d", r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli()))
	}
	return all
}

func TestCopiesHaveThePartitionsKeysHeadersAndTimestampsOfTheirRecords(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression()} // zstd does not work in a bubble
		west.create("orders", int32(len(codecs)))
		west.create("stamped", 1, "message.timestamp.type", "LogAppendTime")
		write := func(batches int) {
			for i, codec := range codecs {
				client, p := west.connect(kgo.ProducerBatchCompression(codec)), int32(i)
				for n := range batches {
					must(0, client.ProduceSync(t.Context(),
						&kgo.Record{Topic: "orders", Partition: p, Key: fmt.Append(nil, n), Value: make([]byte, 500), Timestamp: time.Now().Add(-time.Hour)},
						&kgo.Record{Topic: "orders", Partition: p, Key: []byte{}, Headers: []kgo.RecordHeader{{Key: "a"}, {Key: "a", Value: []byte("b")}}},
						&kgo.Record{Topic: "stamped", Value: []byte{}, Timestamp: time.UnixMilli(1)},
					).FirstErr())(t)
				}
			}
		}
		check := func() {
			for p := range int32(len(codecs)) {
				await(t, fmt.Sprint("partition ", p), contents(west.read("orders", p)), func() []string { return contents(east.read("west.orders", p)) })
			}
			await(t, "the broker's timestamps", contents(west.read("stamped", 0)), func() []string { return contents(east.read("west.stamped", 0)) })
		}
		write(10) // are merged
		start(t, flow(west, east))
		check()
		write(1) // is passed on
		check()
	})
}

func TestOnlyCommittedRecordsAreCopied(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		west.create("orders", 1)
		start(t, flow(west, east))
		client := west.connect(kgo.TransactionalID("shop"))
		send := func(value string) {
			must(0, client.BeginTransaction())(t)
			must(0, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())(t)
		}
		for _, value := range []string{"a", "aborted", "b", "aborted"} {
			send(value)
			must(0, client.EndTransaction(t.Context(), value != "aborted"))(t)
		}
		send("open")
		west.write("orders", "c")
		pass(10 * time.Second)
		east.awaitValues("west.orders", "a", "b")
		must(0, client.EndTransaction(t.Context(), kgo.TryCommit))(t)
		east.awaitValues("west.orders", "a", "b", "open", "c")
	})
}

func TestTopicsPartitionsAndConfigsAreFollowed(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		f := flow(west, east)
		f.Topics, f.ExcludeTopics = []string{"orders.*"}, []string{".*-test"}
		start(t, f)
		pass(time.Minute)
		for _, topic := range []string{"orders-test", "old-orders", "orders"} {
			west.create(topic, 1, "cleanup.policy", "compact", "retention.ms", "123456789", "message.timestamp.type", "LogAppendTime")
		}
		west.write("orders", "a")
		east.awaitValues("west.orders", "a")
		configs := func() []string {
			return []string{east.config("west.orders", "cleanup.policy"), east.config("west.orders", "retention.ms"), east.config("west.orders", "message.timestamp.type")}
		}
		await(t, "configs", []string{"compact", "123456789", "CreateTime"}, configs)

		west.alter("orders", kadm.SetConfig, "retention.ms", "987654321")
		west.alter("orders", kadm.DeleteConfig, "cleanup.policy", "")
		must(west.admin.UpdatePartitions(t.Context(), 3, "orders"))(t)
		must(0, west.connect().ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 2, Value: []byte("b")}).FirstErr())(t)
		await(t, "the added partition", []string{"b"}, func() []string { return valuesOf(east.read("west.orders", 2)) })
		await(t, "changed configs", []string{"delete", "987654321", "CreateTime"}, configs)
		await(t, "topics", []string{"heartbeats", "mm2-positions.west.internal", "west.checkpoints.internal", "west.heartbeats", "west.orders"}, east.topics)
	})
}

// misspelling is a connection to a broker that does not know the config segment.jitter.ms.
type misspelling struct{ net.Conn }

func (c misspelling) Write(b []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(b, []byte("segment.jitter.ms"), []byte("segment.jotter.ms")))
}

func TestAConfigThatTheTargetDoesNotKnowKeepsNoOtherFromTheCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		west, east := newSite(t, "west", func(c *broker.Config) { c.MessageMaxBytes, c.SegmentBytes = 3e6, 5e6 }), newSite(t, "east")
		for _, defaults := range []bool{false, true} {
			topic, f := fmt.Sprint("orders-", defaults), flow(west, east)
			west.create(topic, 1, "segment.jitter.ms", "5", "cleanup.policy", "compact")
			west.write(topic, "a")
			f.SourceDefaults, f.NoConfigs, f.Target.ClientOptions = defaults, defaults, []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := east.dial(ctx, network, addr)
				return misspelling{conn}, err
			})}
			p, name := start(t, f), "west."+topic
			east.awaitValues(name, "a")
			p.awaitLine(t, "change segment.jitter.ms")
			p.stop()
			if policy, limit, segment := east.config(name, "cleanup.policy"), east.config(name, "max.message.bytes"), east.config(name, "segment.bytes"); policy != "compact" || limit != "3000000" || (segment == "5000000") != defaults {
				t.Errorf("%s has the policy %s, messages of %s and segments of %s bytes", name, policy, limit, segment)
			}
		}
	})
}

func (s *site) topics() []string { return must(s.admin.ListTopics(s.t.Context()))(s.t).Names() }

func TestACLsComeAlongWithoutTheRightToWrite(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		west.create("orders", 1)
		literal := func(topic string) *kadm.ACLBuilder {
			return kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral)
		}
		for _, b := range []*kadm.ACLBuilder{
			literal("orders").Allow("User:shop").Operations(kadm.OpWrite, kadm.OpDescribe), literal("orders").Allow("User:owner").Operations(kadm.OpAll),
			literal("orders").Deny("User:guest").Operations(kadm.OpAll), literal("other").Allow("User:shop").Operations(kadm.OpRead),
		} {
			must(west.admin.CreateACLs(t.Context(), b))(t)
		}
		start(t, flow(west, east))
		want := []string{"west.orders User:guest DENY 2", "west.orders User:owner ALLOW 3", "west.orders User:shop ALLOW 8"}
		await(t, "ACLs", want, func() (got []string) {
			for _, a := range acl.FromDescribed(must(acl.Any().Request().RequestWith(t.Context(), east.client))(t).Resources) {
				got = append(got, fmt.Sprintf("%s %s %s %d", a.Resource.Name, a.Principal, a.Permission, a.Operation))
			}
			return slices.Sorted(slices.Values(got))
		})
	}, func(c *broker.Config) { c.ACLs = true })
}

func TestATargetThatRefusesTransactionsIsWrittenWithout(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		must(east.admin.CreateACLs(t.Context(), kadm.NewACLs().TransactionalIDs("*").ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").Operations(kadm.OpAll)))(t)
		west.create("orders", 1)
		west.write("orders", "a")
		f := flow(west, east)
		f.Target.ClientOptions, f.Transactions = []kgo.Opt{kgo.Dialer(east.broker.DialAs("User:mirror"))}, mirror.Always
		strict := start(t, f)
		strict.awaitLine(t, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED")
		strict.stop()
		east.awaitValues("west.orders")

		f.Transactions = mirror.IfAllowed
		start(t, f).awaitLine(t, "without transactions")
		east.awaitValues("west.orders", "a")
	}, func(c *broker.Config) { c.ACLs, c.AllowEveryoneIfNoACL = true, true })
}

func TestARingOfThreeSitesMakesNoLoop(t *testing.T) {
	for _, identity := range []bool{false, true} {
		twoSites(t, func(t *testing.T, west, east *site) {
			north := newSite(t, "north")
			west.create("orders", 1)
			west.write("orders", "a")
			for _, f := range []mirror.Flow{flow(west, east), flow(east, north), flow(north, west)} {
				f.IdentityNames = identity
				start(t, f)
			}
			north.awaitValues(map[bool]string{false: "east.west.orders", true: "orders"}[identity], "a")
			pass(30 * time.Second)
			west.awaitValues("orders", "a")
			if got := slices.DeleteFunc(west.topics(), func(name string) bool { return !strings.Contains(name, "orders") }); len(got) != 1 {
				t.Errorf("identity %v: west has the topics %v", identity, got)
			}
		})
	}
}

func TestAConfigThatIsChangedOnEitherSideOfMutualCopiesStays(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		west.create("orders", 1, "retention.ms", "111111111")
		f := flow(west, east)
		f.IdentityNames = true
		start(t, both(f)...)
		for i, s := range []*site{east, west} {
			pass(35 * time.Second)
			value := fmt.Sprint(222222222 + i)
			s.alter("orders", kadm.SetConfig, "retention.ms", value)
			await(t, "retention", []string{value, value}, func() []string {
				return []string{west.config("orders", "retention.ms"), east.config("orders", "retention.ms")}
			})
		}
	})
}

func TestRetentionThatPassesTheMirrorIsTold(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		deleteBefore := func(offset int64) {
			var before kadm.Offsets
			before.AddOffset("orders", 0, offset, -1)
			must(west.admin.DeleteRecords(t.Context(), before))(t)
		}
		west.create("orders", 1)
		west.write("orders", "old", "a")
		deleteBefore(1) // before the mirror began: no loss
		f := flow(west, east)
		first := start(t, f)
		east.awaitValues("west.orders", "a")
		first.stop()
		west.write("orders", "lost", "lost", "b")
		deleteBefore(4)
		start(t, f).awaitLine(t, `level=ERROR msg="records are lost`)
		east.awaitValues("west.orders", "a", "b")
		want := mirror.PartitionStatus{Topic: "orders", Copy: "west.orders", Position: 5, Lost: 2}
		await(t, "status", want, func() mirror.PartitionStatus { return partitionStatus(t, f, "orders") })
	})
}

func TestATopicOrACopyThatIsMadeAnewIsToldAndCopiedFromItsStart(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		west.create("orders", 1)
		west.write("orders", "a", "b")
		f := flow(west, east)
		p := start(t, f)
		east.awaitValues("west.orders", "a", "b")

		p.stop()
		west.remove("orders")
		west.create("orders", 1)
		west.write("orders", "c", "d", "e") // the old position lies within the new log
		p = start(t, f)
		east.awaitValues("west.orders", "a", "b", "c", "d", "e")
		p.awaitLine(t, `level=ERROR msg="the topic was deleted`)
		west.commit("billing", "orders", 0, 1)
		east.awaitUnread("billing", "west.orders", "d", "e")

		west.remove("orders")
		west.create("orders", 1)
		west.write("orders", "f")
		east.awaitValues("west.orders", "a", "b", "c", "d", "e", "f")

		east.remove("west.orders")
		west.write("orders", "g")
		east.awaitValues("west.orders", "f", "g")
		p.awaitLine(t, `level=ERROR msg="the copy was deleted`)
		await(t, "resets", 3, func() int64 { return partitionStatus(t, f, "orders").Resets })
	})
}

func TestARecordThatTheTargetRefusesHoldsUpOnlyItsPartition(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		west.create("orders", 1)
		west.create("other", 1)
		east.create("west.orders", 1, "max.message.bytes", "1000")
		medium, large := strings.Repeat("m", 600), strings.Repeat("l", 2000)
		record := func(value string) *kgo.Record { return &kgo.Record{Topic: "orders", Value: []byte(value)} }
		west.produce(record(medium), record(medium), record(large), record("after")) // one batch, which must be split
		f, metrics := flow(west, east), prometheus.NewRegistry()
		f.NoConfigs = true
		startWith(t, mirror.Config{Flows: []mirror.Flow{f}, Metrics: metrics}).awaitLine(t, "MESSAGE_TOO_LARGE")
		west.write("other", "a")
		east.awaitValues("west.other", "a")
		east.awaitValues("west.orders", medium, medium)
		figures := func() []float64 {
			return []float64{metric(t, metrics, "lag", "orders"), metric(t, metrics, "held_up_partitions", "orders"), metric(t, metrics, "records_total", "orders")}
		}
		await(t, "lag, held up and records", []float64{2, 1, 2}, figures)
		if s := partitionStatus(t, f, "orders"); s.Lag != 2 || !strings.Contains(s.Problem, "MESSAGE_TOO_LARGE") {
			t.Errorf("status = %+v, want a lag of 2 and the cause", s)
		}

		east.alter("west.orders", kadm.SetConfig, "max.message.bytes", "5000")
		east.awaitValues("west.orders", medium, medium, large, "after")
		await(t, "lag, held up and records", []float64{0, 0, 4}, figures)
	})
}

// metric returns the value that has a label with the given value, or -1.
func metric(t *testing.T, from prometheus.Gatherer, name, label string) float64 {
	for _, family := range must(from.Gather())(t) {
		for _, m := range family.GetMetric() {
			for _, l := range m.GetLabel() {
				if family.GetName() == "millrace_mirror_"+name && l.GetValue() == label {
					return m.GetGauge().GetValue() + m.GetCounter().GetValue()
				}
			}
		}
	}
	return -1
}

func TestTheHeartbeatAgesWhileTheSourceIsDown(t *testing.T) {
	twoSites(t, func(t *testing.T, west, east *site) {
		f, metrics := flow(west, east), prometheus.NewRegistry()
		startWith(t, mirror.Config{Flows: []mirror.Flow{f}, Metrics: metrics})
		pass(time.Minute)
		if age := metric(t, metrics, "heartbeat_age_seconds", "west"); age < 0 || age > 3 {
			t.Errorf("age of the heartbeat = %v s, want a fresh one", age)
		}
		west.broker.Close()
		pass(time.Minute)
		s := must(mirror.ReadStatus(t.Context(), f))(t)
		if age := metric(t, metrics, "heartbeat_age_seconds", "west"); age < 60 || time.Since(s.Heartbeat) < time.Minute || s.SourceError == "" || s.Partitions[0].Lag != -1 {
			t.Errorf("age of the heartbeat = %v s, status = %+v, want an old heartbeat and an unknown lag", age, s)
		}
	})
}

func TestOfTwoProcessesTheNewerWorksAndTheOlderTakesOverAfterIt(t *testing.T) {
	for _, transactions := range []mirror.Transactions{mirror.Always, mirror.Never} {
		twoSites(t, func(t *testing.T, west, east *site) {
			west.create("orders", 1)
			west.write("orders", "a")
			f := flow(west, east)
			f.Transactions = transactions
			older := start(t, f)
			east.awaitValues("west.orders", "a")
			pass(time.Second)
			power := newPlug(-1)
			newer := start(t, power.into(f, west, east))
			older.awaitLine(t, "standing by")
			west.write("orders", "b")
			pass(2 * time.Minute)
			if o, n := strings.Count(older.said(), "msg=active"), strings.Count(newer.said(), "msg=active"); o != 1 || n != 1 {
				t.Errorf("the older process was active %d times and the newer %d times, want once each", o, n)
			}
			power.pull()
			west.write("orders", "c")
			east.awaitValues("west.orders", "a", "b", "c")
		})
	}
}

func TestMistakesInAConfigAreNamed(t *testing.T) {
	west, east := mirror.Cluster{Alias: "west", Brokers: "w:1"}, mirror.Cluster{Alias: "east", Brokers: "e:1"}
	for want, flows := range map[string][]mirror.Flow{
		"no flow":               nil,
		"same alias":            {{Source: west, Target: west}},
		`alias "eu.west"`:       {{Source: mirror.Cluster{Alias: "eu.west", Brokers: "w:1"}, Target: east}},
		"north has no brokers":  {{Source: mirror.Cluster{Alias: "north"}, Target: east}},
		"topics: error parsing": {{Source: west, Target: east, Topics: []string{"a)|(b"}}},
		"twice":                 {{Source: west, Target: east}, {Source: west, Target: east}},
		"would create a loop":   {{Source: west, Target: east, IdentityNames: true}, {Source: east, Target: west}},
		"need the header":       both(mirror.Flow{Source: west, Target: east, IdentityNames: true, NoLoopHeader: true}),
		"commit interval":       {{Source: west, Target: east, CommitInterval: time.Hour}},
	} {
		if err := (mirror.Config{Flows: flows}).Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Check() = %v, want %q", err, want)
		}
	}
	twoSites(t, func(t *testing.T, west, _ *site) {
		f := flow(west, west)
		f.Target.Alias = "east"
		if err := mirror.Run(t.Context(), mirror.Config{Flows: []mirror.Flow{f}}); err == nil || !strings.Contains(err.Error(), "same cluster") {
			t.Errorf("Run() = %v, want a refusal to mirror a cluster into itself", err)
		}
	})
}
