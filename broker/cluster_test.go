// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
)

var all3 = []int32{1, 2, 3}

func TestAcknowledgedRecordsOutliveTheirLeader(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		mustProduce(s.at(1), "t", "a", "b")
		resp := do[*kmsg.ProduceResponse](s.at(3), produceRequest(11, -1, "t", topicID{}, 0, batch("x")))
		if p := resp.Topics[0].Partitions[0]; p.ErrorCode != kerr.NotLeaderForPartition.Code || p.CurrentLeader.LeaderID != 1 || len(resp.Brokers) != 1 {
			t.Errorf("a follower answers %+v, %+v", p, resp.Brokers)
		}
		s.crash(1)
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [2 3]")
		mustProduce(s.at(2), "t", "c")
		s.start(1)
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [1 2 3]")
		s.stop(2)
		if got := s.state(3, "t"); got != "leader 1 of [1 2 3], isr [1 3]" {
			t.Errorf("when Close has returned: %s", got)
		}
		s.awaitRecords(1, "t", "a", "b", "c")
	})
}

func TestAcksAllNeedsMinInSyncReplicas(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", map[string]string{"min.insync.replicas": "3"}, all3)
		c := s.at(1)
		mustProduce(c, "t", "a")
		s.cut(3, true)
		for _, want := range []*kerr.Error{kerr.NotEnoughReplicasAfterAppend, kerr.NotEnoughReplicas} {
			if p := produce(c, -1, "t", 0, batch("b")); p.ErrorCode != want.Code {
				t.Errorf("code %d, want %v", p.ErrorCode, want)
			}
		}
		if p := produce(c, 1, "t", 0, batch("c")); p.ErrorCode != 0 {
			t.Errorf("acks=1: code %d", p.ErrorCode)
		}
		time.Sleep(time.Second)
		if got := readAll(c, "t"); len(got) != 1 {
			t.Errorf("consumers see %v", got)
		}
		s.cut(3, false)
		s.awaitRecords(1, "t", "a", "b", "c")
	})
}

func TestAPowerCutOfAllBrokersLosesNothingThatWasSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3)
		s.tune = func(_ int32, cfg *broker.Config) { cfg.Flush.Mode = broker.FlushBatch }
		s.start(all3...)
		s.create("t", nil, all3)
		mustProduce(s.at(1), "t", "a", "b")
		s.crash(all3...)
		s.start(all3...)
		await(t, true, func() bool { return strings.HasSuffix(s.state(1, "t"), "isr [1 2 3]") })
		if got := take(t.Context(), t, s.client(kgo.ConsumeTopics("t")), 2); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestABrokerWithAFullDiskHandsOverAndComesBack(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		s.disks[1].Limit(1)
		s.must(s.client().ProduceSync(t.Context(), records("t", []string{"a"})...).FirstErr())
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [2 3]")
		s.disks[1].Limit(1 << 40)
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [1 2 3]")
		s.awaitRecords(2, "t", "a")
	})
}

// KAFKA-7414: a follower that had fallen behind its leader's log start offset died.
func TestFollowersDeleteRecordsToo(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		mustProduce(s.at(1), "t", "a")
		s.stop(3)
		mustProduce(s.at(1), "t", "b")
		mustProduce(s.at(1), "t", "c", "d") // the log will begin inside this batch
		var upTo kadm.Offsets
		upTo.AddOffset("t", 0, 3, -1)
		deleted, err := kadm.NewClient(s.client()).DeleteRecords(t.Context(), upTo)
		s.must(errors.Join(err, deleted.Error()))
		if start := s.brokers[2].LogStartOffset("t", 0); start != 3 {
			t.Errorf("when the answer has come, the follower's log begins at %d", start)
		}
		s.start(3)
		s.awaitState(1, "t", "leader 1 of [1 2 3], isr [1 2 3]")
		if b := s.brokers[3]; b.LogStartOffset("t", 0) != 3 || b.LogEndOffset("t", 0) != 4 {
			t.Errorf("the late follower has the offsets %d to %d", b.LogStartOffset("t", 0), b.LogEndOffset("t", 0))
		}
	})
}

func TestAConsumerReadsFromTheReplicaInItsRack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3)
		s.tune = func(id int32, cfg *broker.Config) { cfg.Cluster.Rack = fmt.Sprint("rack", id) }
		s.start(all3...)
		s.create("t", nil, all3)
		mustProduce(s.at(1), "t", "a")
		synctest.Wait()
		for _, c := range []struct {
			at         int32
			rack, want string
		}{
			{1, "rack3", "code 0, go to 3, []"},
			{3, "rack3", "code 0, go to -1, [a]"},
			{1, "rack1", "code 0, go to -1, [a]"},
			{1, "elsewhere", "code 0, go to -1, [a]"},
			{3, "", "code 6, go to -1, []"},
		} {
			req := fetchRequest("t", 0)
			req.Rack = c.rack
			p := do[*kmsg.FetchResponse](s.at(c.at), req).Topics[0].Partitions[0]
			if got := fmt.Sprintf("code %d, go to %d, %v", p.ErrorCode, p.PreferredReadReplica, values(t, p.RecordBatches, 0)); got != c.want {
				t.Errorf("from %q at broker %d: %s; want %s", c.rack, c.at, got, c.want)
			}
		}
	})
}

func TestAClientCannotPassForAFollower(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		req := fetchRequest("t", 0)
		req.ReplicaID = 2
		if p := do[*kmsg.FetchResponse](s.at(1), req).Topics[0].Partitions[0]; p.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("code %d", p.ErrorCode)
		}
	})
}

func TestOpenTransactionsAndOffsetsOutliveEachBroker(t *testing.T) {
	for _, dying := range all3 {
		inCluster(t, func(t *testing.T, s *site) {
			ctx := t.Context()
			s.create("in", nil, all3)
			s.create("out", nil, all3, []int32{2, 3, 1}, []int32{3, 1, 2})
			mustProduce(s.at(1), "in", "x")
			cl := s.client(kgo.TransactionalID("tx"), kgo.TransactionTimeout(5*time.Minute))
			session := func(value string, commit kgo.TransactionEndTry, between func()) {
				s.must(cl.BeginTransaction())
				for p := range int32(3) {
					s.must(cl.ProduceSync(ctx, &kgo.Record{Topic: "out", Partition: p, Value: []byte(value)}).FirstErr())
				}
				between()
				s.must(cl.EndTransaction(ctx, commit))
			}
			var offsets kadm.Offsets
			offsets.AddOffset("in", 0, 1, -1)
			s.must(kadm.NewClient(cl).CommitAllOffsets(ctx, "other", offsets))
			session("aborted", kgo.TryAbort, func() {})
			session("first", kgo.TryCommit, func() {
				s.crash(dying)
				await(t, false, func() bool { return strings.HasSuffix(s.state(dying%3+1, "out"), "isr [1 2 3]") })
			})
			session("aborted", kgo.TryAbort, func() {})
			session("second", kgo.TryCommit, func() {})

			got := sorted(take(ctx, t, s.client(kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 6))
			if want := []string{"first", "first", "first", "second", "second", "second"}; !slices.Equal(got, want) {
				t.Errorf("broker %d has died: %v", dying, got)
			}
			fetched, err := kadm.NewClient(cl).FetchOffsets(ctx, "other")
			if o, _ := fetched.Lookup("in", 0); err != nil || o.At != 1 {
				t.Errorf("broker %d has died: offset %+v, %v", dying, o, err)
			}
		})
	}
}

func TestAChangeAtOneBrokerHoldsAtAllWhenItIsAcknowledged(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		var wg sync.WaitGroup
		codes, ids := make([]int16, 3), make([]int64, 3)
		for i, id := range all3 {
			c := s.at(id)
			wg.Go(func() {
				codes[i] = create(c, "t", 3, "max.message.bytes", "100").ErrorCode
				ids[i] = do[*kmsg.InitProducerIDResponse](c, &kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1}).ProducerID
			})
		}
		wg.Wait()
		slices.Sort(codes)
		slices.Sort(ids)
		if exists := kerr.TopicAlreadyExists.Code; !slices.Equal(codes, []int16{0, exists, exists}) || ids[0] < 0 || len(slices.Compact(ids)) != 3 {
			t.Errorf("codes %v, producer ids %v", codes, ids)
		}
		admin := kadm.NewClient(s.client())
		var offsets kadm.Offsets
		offsets.AddOffset("t", 0, 1, -1)
		for _, group := range []string{"a", "b"} {
			s.must(admin.CommitAllOffsets(t.Context(), group, offsets))
		}
		_, err := admin.DeleteTopic(t.Context(), "t")
		s.must(err)
		mustCreate(s.at(2), "t", 1)
		for _, group := range []string{"a", "b"} {
			if left, err := admin.FetchOffsets(t.Context(), group); err != nil || len(left) > 0 {
				t.Errorf("group %s has %v of the deleted topic, %v", group, left, err)
			}
		}
		for id, disk := range s.disks {
			if entries, _ := disk.ReadDir("/data/topics"); len(entries) != 3 {
				t.Errorf("broker %d has the folders of %d topics", id, len(entries))
			}
		}
	})
}

func TestAProgramReachesAllBrokersThroughItsOwn(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, []int32{3})
		s.must(newKgo(t, s.brokers[1], kgo.Dialer(s.brokers[1].Dial)).ProduceSync(t.Context(), records("t", []string{"a"})...).FirstErr())
		s.awaitRecords(3, "t", "a")
	})
}

func TestABrokerThatHasLostAFolderDoesNotLeadWithAnEmptyLog(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, []int32{1, 2})
		mustProduce(s.at(1), "t", "a")
		folder := fmt.Sprintf("/data/topics/%x/0", s.brokers[1].TopicID("t"))
		s.stop(2)
		s.stop(1)
		s.must(s.disks[1].RemoveAll(folder))
		s.start(1)
		s.awaitState(1, "t", "leader -1 of [1 2], isr []")
		s.start(2)
		s.awaitState(1, "t", "leader 2 of [1 2], isr [1 2]")
		s.awaitRecords(2, "t", "a")
	})
}

// siteWithFailingFsync starts three brokers with the topic "t". Once fails is set, broker 1's next fsync of a log fails.
func siteWithFailingFsync(t *testing.T, mode broker.FlushMode) (s *site, fails *atomic.Bool) {
	s, fails = newSite(t, 3), new(atomic.Bool)
	s.tune = func(id int32, cfg *broker.Config) {
		cfg.Flush.Mode = mode
		*cfg = cfg.On(vfs.Faults(cfg.Disk(), func(op vfs.Op) error {
			if id == 1 && op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, ".log") && fails.Swap(false) {
				return syscall.EIO
			}
			return nil
		}))
	}
	s.start(all3...)
	s.create("t", nil, all3)
	return s, fails
}

func (s *site) wantEIOAtClose(id int32) {
	s.t.Helper()
	if err := s.brokers[id].Close(); !errors.Is(err, syscall.EIO) {
		s.t.Errorf("Close: %v", err)
	}
	delete(s.brokers, id)
}

func TestABrokerWhoseFsyncHasFailedStaysOutOfTheISR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, fails := siteWithFailingFsync(t, broker.FlushBatch)
		fails.Store(true)
		if p := produce(s.at(1), -1, "t", 0, batch("a")); p.ErrorCode != kerr.KafkaStorageError.Code {
			t.Errorf("code %d", p.ErrorCode)
		}
		time.Sleep(20 * time.Second)
		if got := s.state(2, "t"); got != "leader 2 of [1 2 3], isr [2 3]" {
			t.Errorf("later: %s", got)
		}
		s.wantEIOAtClose(1)
	})
}

func TestAnFsyncThatFailsInATruncationIsRememberedUnderTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, fails := siteWithFailingFsync(t, broker.FlushOS)
		old := s.at(1)
		mustProduce(old, "t", "a")
		s.cut(1, true)
		produce(old, 1, "t", 0, batch("lost"))
		s.awaitState(2, "t", "leader 2 of [1 2 3], isr [2 3]")
		mustProduce(s.at(2), "t", "b")
		fails.Store(true)
		s.cut(1, false)
		time.Sleep(20 * time.Second)
		s.stop(2)
		time.Sleep(20 * time.Second)
		if got := s.state(3, "t"); got != "leader 3 of [1 2 3], isr [3]" {
			t.Errorf("later: %s", got)
		}
		s.wantEIOAtClose(1)
	})
}

func TestValidateOnlyRefusesPartitionsWithDifferentNumbersOfReplicas(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		uneven := kmsg.CreateTopicsRequestTopic{
			Topic: "u", NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: all3}, {Partition: 1, Replicas: all3[:2]}},
		}
		fewer := kmsg.CreatePartitionsRequestTopic{Topic: "t", Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: all3[:2]}}}
		for _, only := range []bool{true, false} {
			created := do[*kmsg.CreateTopicsResponse](s.at(1),
				&kmsg.CreateTopicsRequest{Version: 7, ValidateOnly: only, Topics: []kmsg.CreateTopicsRequestTopic{uneven}}).Topics[0].ErrorCode
			grown := do[*kmsg.CreatePartitionsResponse](s.at(1),
				&kmsg.CreatePartitionsRequest{Version: 3, ValidateOnly: only, Topics: []kmsg.CreatePartitionsRequestTopic{fewer}}).Topics[0].ErrorCode
			if want := kerr.InvalidReplicaAssignment.Code; created != want || grown != want {
				t.Errorf("validate only %v: codes %d and %d", only, created, grown)
			}
		}
	})
}

// The commit's markers are written again by the next coordinator, in case a crash has lost them.
func TestAMovedCoordinatorDoesNotCommitTheNextTransactionWithTheLast(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		ctx := t.Context()
		s.create("t", nil, all3)
		cl := s.client()
		init, err := (&kmsg.InitProducerIDRequest{TransactionalID: new("tx"), TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1}).RequestWith(ctx, cl)
		s.must(errors.Join(err, kerr.ErrorForCode(init.ErrorCode)))
		coordinator := func() int32 {
			return do[*kmsg.FindCoordinatorResponse](s.at(1), &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "tx", CoordinatorType: 1}).NodeID
		}
		add := &kmsg.AddPartitionsToTxnRequest{
			Version: 3, TransactionalID: "tx", ProducerID: init.ProducerID, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}},
		}
		end := func(commit bool) int16 {
			return do[*kmsg.EndTxnResponse](s.at(coordinator()), &kmsg.EndTxnRequest{Version: 3, TransactionalID: "tx", ProducerID: init.ProducerID, Commit: commit}).ErrorCode
		}
		do[*kmsg.AddPartitionsToTxnResponse](s.at(coordinator()), add)
		s.must(kerr.ErrorForCode(end(true))) // the partition is still empty
		do[*kmsg.AddPartitionsToTxnResponse](s.at(coordinator()), add)
		req := produceRequest(9, -1, "t", topicID{}, 0, batchWith([]seglog.BatchOption{seglog.InTransaction(init.ProducerID, 0), seglog.WithProducer(init.ProducerID, 0, 0)}, "aborted"))
		req.TransactionID = new("tx")
		s.must(kerr.ErrorForCode(do[*kmsg.ProduceResponse](s.at(1), req).Topics[0].Partitions[0].ErrorCode))

		old := coordinator()
		s.stop(old)
		s.start(old)
		await(t, 0, func() int16 { return end(false) })
		s.must(cl.ProduceSync(ctx, records("t", []string{"plain"})...).FirstErr())
		if got := take(ctx, t, s.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 1); !slices.Equal(got, []string{"plain"}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestMetricsShowWhatIsOutOfSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, reg := newSite(t, 3), prometheus.NewRegistry()
		s.tune = func(id int32, cfg *broker.Config) {
			if id == 1 {
				cfg.Metrics = reg
			}
		}
		s.start(all3...)
		s.create("t", nil, []int32{1, 3})
		s.create("u", nil, []int32{3})
		before := scrapeOf(t, reg)
		s.stop(3)
		produce(s.at(1), 1, "t", 0, batch("a", "b"))
		after := scrapeOf(t, reg)
		for name, want := range map[string][2]float64{"offline_partitions": {0, 1}, "under_min_isr_partitions": {0, 1}, "in_touch": {1, 1}, "active_controller": {1, 1}} {
			if got := [2]float64{before.value(name), after.value(name)}; got != want {
				t.Errorf("%s goes %v, want %v", name, got, want)
			}
		}
		if after.value("under_replicated_partitions") < 1 || after.value("replica_lag_max", "follower", "3") != 2 || after.value("cluster_brokers", "state", "fenced") != 1 {
			t.Errorf("under-replicated %v, lag %v, fenced %v", after.value("under_replicated_partitions"),
				after.value("replica_lag_max", "follower", "3"), after.value("cluster_brokers", "state", "fenced"))
		}
	})
}

func TestAnACLOfOneBrokerHoldsOnAnotherAndOnOneThatJoinsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3)
		s.tune = func(_ int32, cfg *broker.Config) { cfg.ACLs = true }
		s.start(all3...)
		s.create("t", nil, all3)
		describes := func(id int32) bool {
			nc, err := s.brokers[id].DialAs("User:a")(t.Context(), "tcp", s.brokers[id].Addr())
			s.must(err)
			defer nc.Close()
			return len(do[*kmsg.MetadataResponse](&client{t: t, nc: nc}, &kmsg.MetadataRequest{Version: 12}).Topics) == 1
		}
		if describes(3) {
			t.Error("without an ACL it is allowed")
		}
		do[*kmsg.CreateACLsResponse](s.at(2), &kmsg.CreateACLsRequest{Version: 3, Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:a", Host: "*", Operation: kmsg.ACLOperationDescribe, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}})
		if !describes(3) {
			t.Error("broker 3 refuses")
		}
		s.peers = append(s.peers, "b4")
		if s.start(4); !describes(4) {
			t.Error("broker 4 refuses")
		}
	})
}
