// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/share/sharetest"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

func TestShareLocksExpireUnlessTheyAreRenewed(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.fill(4)
		a, b := w.join("a"), w.join("b")
		a.gets(10, "0-3#1")
		answer := b.waits(1)
		synctest.Sleep(20 * time.Second)
		a.acks("0-1:n", nil)
		takes(w.t, "the rest of the lock", 10, func() { answer("2-3#2") })
		a.acks("2-3:a", kerr.InvalidRecordState)
		a.acks("0-1:a", nil)
		s := scrapeOf(w.t, w.reg)
		got := []float64{s.value("share_sessions"), s.value("share_lag", "group", "workers"), s.value("share_locked_records", "topic", "jobs")}
		for _, event := range []string{"delivered", "renewed", "expired", "accepted"} {
			got = append(got, s.value("share_records_total", "event", event))
		}
		if want := []float64{2, 2, 2, 6, 2, 2, 2}; !slices.Equal(got, want) {
			w.t.Errorf("metrics are %v, want %v", got, want)
		}
	})
}

func TestAParkedShareFetchIsAnsweredAsSoonAsItCanBe(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.set("share.partition.max.record.locks", "100")
		a, b := w.join("a"), w.join("b")
		takes(w.t, "all of it", 0, func() {
			answer := a.waits(1000)
			w.fill(1)
			synctest.Wait()
			w.fill(99, 5)
			answer("0-99#1")
			answer = b.waits(1)
			a.acks("0-97:a", nil)
			answer("100-104#1")
			answer = b.waits(1)
			a.nc.Close()
			answer("98-99#2")
			answer = b.waits(1)
			mustDeleteTopic(w.admin, "jobs")
			answer("UNKNOWN_TOPIC_OR_PARTITION")
		})
		w.stands()
	})
}

func TestShareGroupsSurviveTheEndOfTheBroker(t *testing.T) {
	for _, how := range []string{"closed", "killed", "power cut"} {
		t.Run(how, func(t *testing.T) {
			inWorkshop(t, func(w *workshop) {
				if how == "power cut" {
					w.cfg.Flush.Mode = broker.FlushBatch
					w.startOn(w.disk)
				}
				w.fill(8)
				a := w.join("a")
				a.gets(10, "0-7#1")
				a.acks("0-4:aarxa", nil)
				w.startOn(map[string]*vfs.CrashMem{"closed": w.disk, "killed": w.disk.Kill(), "power cut": w.disk.Crash(rand.New(rand.NewPCG(1, 2)))}[how])
				w.stands("2+4")
				a.client = dial(w.t, w.Broker)
				a.beats(nil)
				a.gets(10, "SHARE_SESSION_NOT_FOUND")
				a.Session = 0
				a.gets(10, "2-2#2 5-7#1")
			})
		})
	}
}

func TestShareAcknowledgementsOfLostRecordsDoNotCountForNewOnes(t *testing.T) {
	lost := 0
	for _, seed := range testkit.Seeds(t, 10) {
		inWorkshop(t, func(w *workshop) {
			w.cfg.Flush.Mode = broker.FlushOS
			w.startOn(w.disk)
			w.fill(5)
			a := w.join("a")
			a.gets(10, "0-4#1")
			a.acks("0-4:a", nil)
			do[*kmsg.AlterShareGroupOffsetsResponse](w.admin, (&sharetest.Member{Group: "syncs the state", Topic: "jobs"}).Reset(0))
			w.startOn(w.disk.Crash(rand.New(rand.NewPCG(seed, 0))))
			end := w.LogEndOffset("jobs", 0)
			lost += 5 - int(end)
			w.fill(7)
			w.join("b").gets(20, fmt.Sprintf("%d-%d#1", end, end+6))
		})
	}
	if lost == 0 {
		t.Error("no power cut has taken a record")
	}
}

func TestAShareAcknowledgementIsAnsweredOnlyOnceItIsInTheLog(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		const state = "__share_group_state"
		w.fill(401)
		a := w.join("a")
		a.gets(10, "0-400#1")
		w.SetFollower(state, 0, 2, w.LogEndOffset(state, 0))
		time.AfterFunc(5*time.Second, func() { w.SetFollower(state, 0, 2, 1000) })
		takes(w.t, "the acknowledgement", 5, func() { a.acks("0-0:a", nil) })
		w.disk.Limit(used(w.t, w.disk))
		// The record is longer than a block. Its append fails, and the locks go with the state that was ahead of the log.
		a.acks("1-400:"+strings.Repeat("ra", 200), kerr.InvalidRecordState)
		w.disk.Limit(1 << 30)
		a.gets(10, "1-400#1")
		a.acks("1-400:a", nil)
	})
}

func TestShareGroupsBeginWhereTheirConfigSays(t *testing.T) {
	for reset, want := range map[string]string{"earliest": "0-2#1", "latest": "2-2#1", "by_duration:PT1H30M": "1-2#1", "by_duration:PT1S": "2-2#1"} {
		inWorkshop(t, func(w *workshop) {
			w.set("share.auto.offset.reset", reset)
			for _, age := range []time.Duration{2 * time.Hour, time.Hour} {
				produce(w.admin, -1, "jobs", 0, seglog.BuildBatch([]seglog.Record{{Timestamp: time.Now().Add(-age).UnixMilli()}}))
			}
			a := w.join("a")
			do[*kmsg.ShareFetchResponse](a.client, withVersion(a.Fetch(1, ""), 2))
			w.fill(1)
			w.startOn(w.disk.Kill()) // the choice is not made again
			w.join("b").gets(10, want)
		})
	}
}

func TestShareGroupsReadAddedPartitionsWholeAndInTurn(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.set("share.auto.offset.reset", "latest")
		a := w.join("a")
		a.gets(1, "")
		do[*kmsg.CreatePartitionsResponse](w.admin, &kmsg.CreatePartitionsRequest{TimeoutMillis: 1000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "jobs", Count: 2}}})
		for range 2 {
			w.fill(1)
			produce(w.admin, -1, "jobs", 1, batch("x", "y"))
		}
		a.beats(nil)
		for _, want := range []string{"0-0#1", "0-1#1", "1-1#1", "2-3#1"} {
			req := a.Fetch(1, "")
			req.Topics[0].Partitions[0].Partition = 1
			a.parks(req)(want)
		}
	})
}

func TestShareGroupsFollowTheirIsolationLevel(t *testing.T) {
	for level, want := range map[string][2]string{"read_committed": {"3-3#1", "5-5#1"}, "read_uncommitted": {"0-1#1 3-3#1 5-5#1", ""}} {
		inWorkshop(t, func(w *workshop) {
			w.set("share.isolation.level", level)
			ctx, cl := w.t.Context(), newKgo(w.t, w.Broker, kgo.TransactionalID("shop"))
			transact(ctx, w.t, cl, "jobs", kgo.TryAbort, "a", "b")
			transact(ctx, w.t, cl, "jobs", kgo.TryCommit, "c")
			err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{Topic: "jobs"}).FirstErr())
			a := w.join("a")
			a.gets(10, want[0])
			if err := errors.Join(err, cl.EndTransaction(ctx, kgo.TryCommit)); err != nil {
				w.t.Fatal(err)
			}
			a.gets(10, want[1])
			a.acks("0-1:a 3-3:a 5-5:a", nil)
			w.stands("7+0")
		})
	}
}

func TestShareGroupsPassOverDeletedRecords(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.fill(4, 4)
		a := w.join("a")
		a.gets(1, "0-3#1")
		a.acks("0-1:r", nil)
		deleteUpTo(w.admin, "jobs", 6)
		a.gets(10, "6-7#1")
		a.acks("2-3:a", nil)
		w.stands("6+2")
	})
}

func TestShareGroupsPassOverCompactedRecords(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		mustDeleteTopic(w.admin, "jobs")
		w.topic = mustCreate(w.admin, "jobs", 1, "cleanup.policy", "compact", "segment.ms", "1000", "min.cleanable.dirty.ratio", "0")
		put := func(keys string) {
			for _, k := range keys {
				produce(w.admin, -1, "jobs", 0, seglog.BuildBatch([]seglog.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte{byte(k)}, Value: []byte("v")}}))
			}
			synctest.Sleep(time.Minute)
		}
		put("ab")
		a := w.join("a")
		a.gets(10, "0-1#1")
		put("aaa")
		put("c")
		a.gets(10, "1-1#2 4-4#1")
		a.gets(10, "5-5#1") // of the next segment
		a.acks("1-1:a 4-5:a", nil)
		w.stands("6+0")
	})
}

func TestShareDeadLettersGoOnlyToTopicsThatAreMeantForThem(t *testing.T) {
	for topic, want := range map[string][]string{"dlq.new": {"short", ""}, "dlq.plain": nil, "unprefixed": nil, "dlq.bad name": nil} {
		inWorkshop(t, func(w *workshop) {
			mustCreate(w.admin, "dlq.plain", 1)
			w.set("errors.deadletterqueue.topic.name", topic)
			w.set("errors.deadletterqueue.copy.record.enable", "true")
			mustProduce(w.admin, "jobs", "fine", "short")
			mustProduce(w.admin, "jobs", strings.Repeat("x", 900)) // too long with the headers
			a := w.join("a")
			a.gets(10, "0-2#1")
			a.acks("0-2:axx", nil)
			w.stands("3+0")
			lost := scrapeOf(w.t, w.reg).value("share_records_total", "event", "dead_letter_lost")
			if got := values(w.t, fetch(w.admin, topic, 0).RecordBatches, 0); !slices.Equal(got, want) || int(lost) != 2-len(want) {
				w.t.Errorf("%s has %q, want %q; %v are lost", topic, got, want, lost)
			}
		}, "errors.deadletterqueue.auto.create.topics.enable=true", "message.max.bytes=1000")
	}
}

func TestShareMembersAndSessionsAreLimited(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		a, b := w.join("a"), w.worker("b")
		a.gets(1, "")
		b.beats(kerr.GroupMaxSizeReached)
		b.gets(1, "SHARE_SESSION_LIMIT_REACHED")
		w.startOn(w.disk.Kill())
		synctest.Sleep(45 * time.Second) // a is silent
		w.join("b").gets(1, "")
	}, "group.share.max.size=1", "group.share.max.share.sessions=1")
}

func TestADeletedShareGroupLeavesNothingBehind(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.stands()
		if at := create(w.admin, "__share_group_state", 1); !isCode(at.ErrorCode, kerr.InvalidTopicException) {
			w.t.Errorf("the state topic must be neither there nor free before the first group: code %d", at.ErrorCode)
		}
		w.fill(2)
		a := w.join("a")
		a.gets(10, "0-1#1")
		a.acks("0-1:a", nil)
		a.Epoch = -1
		a.beats(nil)
		do[*kmsg.DeleteGroupsResponse](w.admin, &kmsg.DeleteGroupsRequest{Groups: []string{"workers"}})
		w.startOn(w.disk.Kill())
		if groups := do[*kmsg.ListGroupsResponse](w.admin, &kmsg.ListGroupsRequest{}).Groups; len(groups) > 0 {
			w.t.Errorf("groups: %v", groups)
		}
		w.join("a").gets(10, "0-1#1")
	})
}

func TestAShareFetchOverItsQuotaCostsNoDelivery(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		l := &limited{Broker: w.Broker, t: w.t, admin: w.admin}
		l.limit("consumer_byte_rate", 100)
		w.fill(500, 500)
		a := w.join("a")
		a.client = l.as("shop")
		a.gets(1000, "0-499#1")
		a.gets(1000, "")
		w.join("b").gets(1000, "500-999#1")
	})
}

func TestShareConsumersOfFranzGoAcceptEachRecordOnce(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		const n = 5000
		w.fill(slices.Repeat([]int{50}, n/50)...)
		ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
		defer cancel()
		var accepted [n]atomic.Int32
		var wg sync.WaitGroup
		for _, opt := range []kgo.Opt{kgo.ShareMaxRecords(70), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxBytes(2000)} {
			cl := newKgo(w.t, w.Broker, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(33), kgo.FetchMaxWait(100*time.Millisecond), opt)
			wg.Go(func() {
				for ctx.Err() == nil {
					cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
						if r.Offset%7 == 0 && r.DeliveryCount() < 3 {
							r.Ack(kgo.AckRelease)
						} else if string(r.Value) == fmt.Sprint("job-", r.Offset%50) {
							accepted[r.Offset].Add(1)
						}
					})
				}
			})
		}
		wg.Wait()
		for offset := range accepted {
			if got := accepted[offset].Load(); got != 1 {
				w.t.Fatalf("offset %d was accepted %d times", offset, got)
			}
		}
		w.stands("5000+0")
	})
}

func TestAShareConsumerOfFranzGoHearsThatItMayNotRead(t *testing.T) {
	inWorkshop(t, func(w *workshop) {
		w.cfg.Authorizer = func(a broker.Access) bool { return a.Resource != "jobs" || a.Operation != kmsg.ACLOperationRead }
		w.startOn(w.disk)
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		cl := newKgo(w.t, w.Broker, kgo.Dialer(w.DialAs("User:shop")), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
		if err := cl.PollFetches(ctx).Err(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			w.t.Errorf("PollFetches: %v", err)
		}
	})
}

// BenchmarkShareFetch produces a batch, and fetches it with the acknowledgement of the one before.
func BenchmarkShareFetch(b *testing.B) {
	for _, n := range []int{1, 500} {
		b.Run(fmt.Sprint("records=", n), func(b *testing.B) {
			c := dial(b, open(b, broker.Config{Dir: b.TempDir()}))
			awaitGroups(c)
			m := &worker{sharetest.Member{Group: "workers", ID: "a", Topic: "jobs", TopicID: mustCreate(c, "jobs", 1)}, c}
			do[*kmsg.AlterShareGroupOffsetsResponse](c, m.Reset(0))
			data, acks := batch(slices.Repeat([]string{strings.Repeat("x", 100)}, n)...), ""
			b.ReportAllocs()
			for b.Loop() {
				produce(c, -1, "jobs", 0, data)
				got := do[*kmsg.ShareFetchResponse](c, withVersion(m.Fetch(int32(n), acks), 2)).Topics[0].Partitions[0].AcquiredRecords[0]
				acks = fmt.Sprintf("%d-%d:a", got.FirstOffset, got.LastOffset)
			}
			b.ReportMetric(float64(b.N*n)/b.Elapsed().Seconds(), "records/s")
		})
	}
}
