// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
)

// A limited is a broker in a bubble, with the topic "t", whose user shop gets quotas.
type limited struct {
	*broker.Broker
	t     *testing.T
	admin *client
	reg   *prometheus.Registry
}

func withQuota(t *testing.T, key string, rate float64, test func(*testing.T, *limited)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &limited{t: t, reg: prometheus.NewRegistry()}
		l.Broker = open(t, broker.Config{Metrics: l.reg, AutoCreateTopics: true})
		l.admin = dial(t, l.Broker)
		mustCreate(l.admin, "t", 4)
		l.limit(key, rate)
		test(t, l)
	})
}

// limit sets a quota of shop or of its address, or removes it if rate is 0.
func (l *limited) limit(key string, rate float64) {
	entity := kmsg.AlterClientQuotasRequestEntryEntity{Type: "user", Name: new("shop")}
	if key == "connection_creation_rate" {
		entity.Type, entity.Name = "ip", new("::ffff:127.0.0.1")
	}
	resp := do[*kmsg.AlterClientQuotasResponse](l.admin, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{entity},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: rate, Remove: rate == 0}},
	}}})
	if e := resp.Entries[0]; e.ErrorCode != 0 {
		l.t.Fatalf("set %s to %v: %s", key, rate, deref(e.ErrorMessage))
	}
}

func (l *limited) as(user string) *client {
	nc, err := l.DialAs("User:"+user)(l.t.Context(), "tcp", l.Addr())
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { nc.Close() })
	return &client{t: l.t, nc: nc}
}

func (l *limited) metric(name string, labels ...string) float64 {
	return scrapeOf(l.t, l.reg).value(name, labels...)
}

// keepsTo waits for a minute, in which a counter of the topic must grow at a rate.
func (l *limited) keepsTo(counter string, rate float64) {
	l.t.Helper()
	synctest.Sleep(time.Minute)
	share := l.metric(counter, "topic", "t") / 60 / rate
	if l.t.Logf("%.1f %% of the quota", 100*share); math.Abs(share-1) > 0.05 {
		l.t.Error("want 95 to 105 %")
	}
}

func produceBytes(acks int16, n int) *kmsg.ProduceRequest {
	return produceRequest(9, acks, "t", topicID{}, 0, batch(strings.Repeat("x", n)))
}

// answers reports whether c gets an answer, and not a closed connection.
func (c *client) answers(req kmsg.Request) bool {
	_, _ = c.nc.Write(frameOf(req, 1))
	_, _, err := readAnswer(c.nc, false)
	return err == nil
}

// takes checks the bubble's time for fn, to the second.
func takes(t *testing.T, what string, seconds int, fn func()) {
	t.Helper()
	start := time.Now()
	fn()
	if got := time.Since(start); got.Round(time.Second) != time.Duration(seconds)*time.Second {
		t.Errorf("%s took %v, want %d s", what, got, seconds)
	}
}

func TestAProducerKeepsToItsQuotaInTheFirstMinute(t *testing.T) {
	const rate = 1 << 20 // the client's requests have up to 4 MB
	withQuota(t, "producer_byte_rate", rate, func(t *testing.T, l *limited) {
		cl := newKgo(t, l.Broker, kgo.Dialer(l.DialAs("User:shop")), kgo.ProducerBatchCompression(kgo.NoCompression()))
		value := make([]byte, 10_000)
		for range 8000 {
			cl.Produce(t.Context(), &kgo.Record{Topic: "t", Value: value}, nil)
		}
		l.keepsTo("topic_in_bytes_total", rate)
	})
}

func TestProducersThatIgnoreTheirQuotaAreHeld(t *testing.T) {
	const rate = 10_000
	req, unanswered := produceBytes(1, rate/2), frameOf(produceBytes(0, rate/2), 1)
	for name, send := range map[string]func(*limited){
		"on 20 connections": func(l *limited) {
			for range 20 {
				go func(c *client) {
					for c.answers(req) {
					}
				}(l.as("shop"))
			}
		},
		"with acks=0": func(l *limited) {
			c := l.as("shop")
			go func() { _, _ = c.nc.Write(slices.Repeat(unanswered, 200)) }() // until the test closes the connection
		},
		"with acks=0 and a connection per request": func(l *limited) {
			for range 200 {
				c := l.as("shop")
				_, _ = c.nc.Write(unanswered)
				c.nc.Close()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withQuota(t, "producer_byte_rate", rate, func(_ *testing.T, l *limited) {
				send(l)
				l.keepsTo("topic_in_bytes_total", rate)
			})
		})
	}
}

func TestConsumersShareTheirQuotaInTheFirstMinute(t *testing.T) {
	const rate = 50_000
	for _, c := range []struct{ consumers, batch int }{{1, 16_000}, {1, 4 * rate}, {5, 5000}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			withQuota(t, "consumer_byte_rate", rate, func(t *testing.T, l *limited) {
				for i := range 80 * rate / c.batch {
					produce(l.admin, 1, "t", int32(i%4), batch(strings.Repeat("x", c.batch)))
				}
				got := make([][4]atomic.Int64, c.consumers)
				for i := range got {
					cl := newKgo(t, l.Broker, kgo.Dialer(l.DialAs("User:shop")), kgo.ConsumeTopics("t"))
					go func() {
						for t.Context().Err() == nil {
							for r := range cl.PollFetches(t.Context()).RecordsAll() {
								if want := got[i][r.Partition].Add(1) - 1; r.Offset != want {
									t.Errorf("got offset %d, want %d", r.Offset, want)
								}
							}
						}
					}()
				}
				l.keepsTo("topic_out_bytes_total", rate)
				for i := range 4 * c.consumers {
					if n, fair := int(got[i/4][i%4].Load()), 60*rate/c.batch/4/c.consumers; n < fair/2 {
						t.Errorf("consumer %d got %d records of partition %d, want about %d", i/4, n, i%4, fair)
					}
				}
			})
		})
	}
}

func TestAFetchOverItsQuotaGetsAThrottleTimeAndNoRecords(t *testing.T) {
	withQuota(t, "consumer_byte_rate", 10, func(t *testing.T, l *limited) {
		mustProduce(l.admin, "t", strings.Repeat("x", 1000))
		shop := l.as("shop")
		for _, want := range []int{1, 0} {
			resp := do[*kmsg.FetchResponse](shop, fetchRequest("t", 0))
			if got := len(values(t, resp.Topics[0].Partitions[0].RecordBatches, 0)); got != want || resp.ThrottleMillis != 1000 {
				t.Errorf("%d records and %d ms, want %d and 1000", got, resp.ThrottleMillis, want)
			}
		}
	})
}

func TestAQuotaDelaysOnlyTheNextRequestOfItsKindAndUser(t *testing.T) {
	withQuota(t, "producer_byte_rate", 1000, func(t *testing.T, l *limited) {
		shop, billing, told := l.as("shop"), l.as("billing"), 0
		takes(t, "the first request, and those of others", 0, func() {
			told = int(do[*kmsg.ProduceResponse](shop, produceBytes(1, 40_000)).ThrottleMillis / 1000)
			fetch(shop, "t", 0)
			mustProduce(billing, "t", "a")
		})
		takes(t, "the next", told, func() { mustProduce(shop, "t", "a") })
		if got := l.metric("quota_throttle_seconds_total", "quota", "producer_byte_rate", "user", "shop"); told != 42 || int(got) != told {
			t.Errorf("throttled for %d s, in the metric for %v; want 42", told, got)
		}
	})
}

func TestHeldRequestsTakeNoMemoryAndGoOnWhenTheQuotaChanges(t *testing.T) {
	for _, rate := range []float64{0, 1e9} {
		withQuota(t, "producer_byte_rate", 1, func(t *testing.T, l *limited) {
			mustProduce(l.as("shop"), "t", "a")
			var held sync.WaitGroup
			for i := range 5 {
				c, long := l.as("shop"), kmsg.NewRequestFormatter(kmsg.FormatterClientID(strings.Repeat("c", 500*i)))
				held.Go(func() {
					_, _ = c.nc.Write(long.AppendRequest(nil, produceBytes(1, 500_000), 1))
					c.receive(produceBytes(1, 0), 1)
				})
			}
			synctest.Wait()
			if n, bytes := l.metric("quota_held_requests"), l.RequestMemoryInUse(); n != 5 || bytes != 0 {
				t.Errorf("%v held requests take %d bytes, want 5 and 0", n, bytes)
			}
			l.limit("producer_byte_rate", rate)
			takes(t, "the held requests", 0, held.Wait)
		})
	}
}

func TestRequestsThatAreGivenUpCostNoQuota(t *testing.T) {
	withQuota(t, "producer_byte_rate", 1000, func(t *testing.T, l *limited) {
		shop, half := l.as("shop"), l.as("shop")
		shop.answers(produceBytes(1, 18_000))
		takes(t, "a request whose turn does not come", 15, func() {
			if l.as("shop").answers(produceBytes(1, 100_000)) {
				t.Error("it was served")
			}
		})
		_, _ = half.nc.Write(frameOf(produceBytes(1, 100_000), 1)[:50_000])
		half.nc.Close()
		synctest.Wait()
		takes(t, "the rest of the first debt", 5, func() { mustProduce(shop, "t", "a") })
	})
}

func TestTheQuotaOnRequestTimeCountsWorkAndNotWaiting(t *testing.T) {
	withQuota(t, "request_percentage", 0.2, func(t *testing.T, l *limited) { // 100 of the shortest requests per second
		awaitGroups(l.admin)
		shop, poll := l.as("shop"), fetchRequest("t", 0)
		poll.MaxWaitMillis = 10_000
		join := &kmsg.JoinGroupRequest{
			Version: 3, Group: "g", SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000,
			ProtocolType: "test", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "any"}},
		}
		l.admin.answers(join) // the next member waits for this one
		for _, req := range []kmsg.Request{join, poll} {
			takes(t, kmsg.NameForKey(req.Key()), 10, func() {
				if ms, _ := do[kmsg.Response](shop, req).(kmsg.ThrottleResponse).Throttle(); ms != 0 {
					t.Errorf("throttled for %d ms after waiting", ms)
				}
			})
		}
		beat := func(n int) {
			for range n {
				shop.answers(heartbeat())
			}
		}
		takes(t, "600 requests", 5, func() { beat(600) })
		l.limit("request_percentage", 1e-300)
		takes(t, "one request per window", 9, func() { beat(10) })
	})
}

func TestTheQuotaOnTopicChangesRefusesNewVersionsAndHoldsOldOnes(t *testing.T) {
	withQuota(t, "controller_mutation_rate", 1, func(t *testing.T, l *limited) {
		shop := l.as("shop")
		check := func(version int16, name string, partitions int32, want *kerr.Error, ms int32) {
			t.Helper()
			resp := do[*kmsg.CreateTopicsResponse](shop, &kmsg.CreateTopicsRequest{
				Version: version, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: partitions, ReplicationFactor: 1}},
			})
			if code := resp.Topics[0].ErrorCode; !isCode(code, want) || resp.ThrottleMillis != ms {
				t.Errorf("create %s: code %d and %d ms, want %v and %d", name, code, resp.ThrottleMillis, want, ms)
			}
		}
		check(7, "t", 100, kerr.TopicAlreadyExists, 0)
		check(7, "a", 31, nil, 0)
		auto := do[*kmsg.MetadataResponse](shop, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("auto")}}})
		if code := auto.Topics[0].ErrorCode; !isCode(code, kerr.LeaderNotAvailable) {
			t.Errorf("automatic creation: code %d", code)
		}
		check(7, "b", 1, kerr.ThrottlingQuotaExceeded, 20_000)
		takes(t, "an old version", 20, func() { check(5, "b", 3, nil, 3000) })
	})
}

func TestTheQuotaOfAnAddressDelaysConnectionsAndThenClosesThem(t *testing.T) {
	withQuota(t, "connection_creation_rate", 5, func(t *testing.T, l *limited) {
		var all []*client
		for range 30 {
			all = append(all, l.as("shop"))
		}
		takes(t, "serving them", 1, func() { all = slices.DeleteFunc(all, func(c *client) bool { return !c.answers(heartbeat()) }) })
		if len(all) != 10 {
			t.Errorf("%d connections were served, want 10", len(all))
		}
	})
}

func TestConfigsOfQuotasChangeAtRunTime(t *testing.T) {
	withQuota(t, "producer_byte_rate", 1000, func(t *testing.T, l *limited) {
		set(l.admin, kmsg.ConfigResourceTypeBroker, "", "max.connection.creation.rate", "5")
		takes(t, "30 connections", 5, func() {
			for range 30 {
				fetch(l.as("shop"), "t", 0)
			}
		})
		set(l.admin, kmsg.ConfigResourceTypeBroker, "", "quota.window.num", "11")
		if ms := do[*kmsg.ProduceResponse](l.as("shop"), produceBytes(1, 9000)).ThrottleMillis; ms != 0 {
			t.Errorf("a burst within ten windows is throttled for %d ms", ms)
		}
	})
}

func TestQuotasHoldAfterARestart(t *testing.T) {
	cfg := broker.Config{Dir: t.TempDir(), OffsetsPartitions: 1}
	l := &limited{t: t, Broker: open(t, cfg)}
	l.admin = dial(t, l.Broker)
	l.limit("producer_byte_rate", 1)
	_ = l.Close()
	l.Broker = open(t, cfg)
	if do[*kmsg.ProduceResponse](l.as("shop"), produceBytes(1, 1000)).ThrottleMillis == 0 {
		t.Error("not throttled")
	}
}
