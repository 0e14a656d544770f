// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

func (s *site) reassign(topic string, replicas ...int32) {
	s.t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, replicas)
	resp, err := kadm.NewClient(s.client()).AlterPartitionAssignments(s.t.Context(), req)
	s.must(errors.Join(err, resp.Error()))
}

// voters returns the ids of the voters and of the observers.
func (s *site) voters(at int32) string {
	req := &kmsg.DescribeQuorumRequest{Version: 2, Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
	}}
	p := do[*kmsg.DescribeQuorumResponse](s.at(at), req).Topics[0].Partitions[0]
	var ids [2][]int32
	for i, members := range [][]kmsg.DescribeQuorumResponseTopicPartitionReplicaState{p.CurrentVoters, p.Observers} {
		for _, m := range members {
			ids[i] = append(ids[i], m.ReplicaID)
		}
	}
	return fmt.Sprint(ids)
}

// single opens a broker's directory without a cluster.
func (s *site) single(id int32) (*broker.Broker, error) {
	cfg := s.config(id)
	cfg.Cluster = broker.Cluster{}
	return broker.Open(s.t.Context(), cfg)
}

func TestASingleBrokerBecomesTheFirstMemberAndLeavesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), newSite(t, 3)
		b, err := s.single(1)
		s.must(err)
		s.brokers[1] = b
		mustCreate(s.at(1), "t", 1)
		mustProduce(s.at(1), "t", "a")
		admin := kadm.NewClient(s.client())
		var offsets kadm.Offsets
		offsets.AddOffset("t", 0, 1, -1)
		s.must(admin.CommitAllOffsets(ctx, "g", offsets))
		s.stop(1)

		s.start(1) // without the others
		mustProduce(s.at(1), "t", "b")
		s.start(2, 3)
		s.peers = append(s.peers, "b4")
		s.start(4)
		await(t, "[[1 2 3] [4]]", func() string { return s.voters(4) })
		await(t, true, func() bool { return strings.HasSuffix(s.state(1, "__consumer_offsets"), "isr [1 2 3]") })

		unregister := func() int16 {
			return do[*kmsg.UnregisterBrokerResponse](s.at(2), &kmsg.UnregisterBrokerRequest{BrokerID: 1}).ErrorCode
		}
		if code := unregister(); code != kerr.InvalidRequest.Code {
			t.Errorf("with replicas: code %d", code)
		}
		var moves kadm.AlterPartitionAssignmentsReq
		for topic, partitions := range map[string]int32{"t": 1, "__consumer_offsets": 2, "__transaction_state": 2} {
			for p := range partitions {
				moves.Assign(topic, p, []int32{4, 2, 3})
			}
		}
		moved, err := admin.AlterPartitionAssignments(ctx, moves)
		s.must(errors.Join(err, moved.Error()))
		await(t, 0, unregister)
		<-s.brokers[1].Failed()
		if err := s.brokers[1].Health(); err == nil || !strings.Contains(err.Error(), "removed") {
			t.Errorf("Health: %v", err)
		}
		s.stop(1)
		await(t, "[[2 3 4] []]", func() string { return s.voters(4) })
		s.awaitRecords(4, "t", "a", "b")
		fetched, err := kadm.NewClient(s.client()).FetchOffsets(ctx, "g")
		if o, _ := fetched.Lookup("t", 0); err != nil || o.At != 1 {
			t.Errorf("offset %+v, %v", o, err)
		}
		if _, err := s.single(1); err == nil || !strings.Contains(err.Error(), "belongs to a cluster") {
			t.Errorf("opened alone: %v", err)
		}
	})
}

func TestABrokerWithAnEmptyDiskTakesItsOldPlace(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		mustProduce(s.at(1), "t", "a")
		await(t, "[[1 2 3] []]", func() string { return s.voters(1) })
		s.crash(1) // the first of the list, which would found a new cluster
		delete(s.disks, 1)
		s.start(1)
		s.awaitState(1, "t", "leader 2 of [1 2 3], isr [1 2 3]")
		await(t, "[[1 2 3] []]", func() string { return s.voters(1) })
		s.crash(2)
		s.awaitState(1, "t", "leader 1 of [1 2 3], isr [1 3]")
		s.awaitRecords(1, "t", "a")
	})
}

func TestAThrottleSlowsAMoveDown(t *testing.T) {
	for _, side := range []string{"leader", "follower"} {
		inCluster(t, func(t *testing.T, s *site) {
			s.create("t", map[string]string{side + ".replication.throttled.replicas": "0:1,0:2"}, []int32{1})
			c := s.at(1)
			for range 100 {
				mustProduce(c, "t", strings.Repeat("x", 1000))
			}
			_, err := kadm.NewClient(s.client()).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: side + ".replication.throttled.rate", Value: new("10000")}})
			s.must(err)
			s.reassign("t", 2)
			time.Sleep(5 * time.Second)
			if got := s.brokers[2].LogEndOffset("t", 0); got < 35 || got > 65 {
				t.Errorf("%s: %d of 100 kB after 5 s of simulated time at 10 kB/s", side, got)
			}
			s.awaitState(3, "t", "leader 2 of [2], isr [2]")
			if _, err := s.disks[1].Stat(fmt.Sprintf("/data/topics/%x/0", s.brokers[1].TopicID("t"))); err == nil {
				t.Errorf("%s: the old replica is still there", side)
			}
		})
	}
}

func TestAMemberThatCannotJoinSaysWhy(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.peers = append(s.peers, "b4")
		withData := func(cfg *broker.Config) {
			b, err := s.single(4)
			s.must(err)
			s.must(b.Close())
		}
		for want, change := range map[string]func(*broker.Config){
			"not a broker with the secret": func(cfg *broker.Config) { cfg.Cluster.Secret += "?" },
			"at least 16 bytes":            func(cfg *broker.Config) { cfg.Cluster.Secret = "short" },
			"is not among the peers":       func(cfg *broker.Config) { cfg.Cluster.Addr = "b5" },
			"b1:9093 is listed twice":      func(cfg *broker.Config) { cfg.Cluster.Peers = []string{"b1", "b1:9093", "b4"} },
			"neither host nor":             func(cfg *broker.Config) { cfg.Cluster.Peers = []string{"http://b1:1", "b4"} },
			"broker 2 is running at":       func(cfg *broker.Config) { cfg.NodeID = 2 },
			"a port of their own":          func(cfg *broker.Config) { cfg.Listen = "b4:9093" },
			"has data too":                 withData,
		} {
			delete(s.disks, 4)
			cfg := s.config(4)
			change(&cfg)
			if b, err := broker.Open(t.Context(), cfg); err == nil {
				t.Errorf("it has joined, want %q", want)
				b.Close()
			} else if !strings.Contains(err.Error(), want) {
				t.Errorf("%v; want %q", err, want)
			}
		}
	})
}

func TestAMemberWithoutItsMetadataAdvisesAnEmptyDirectory(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.stop(3)
		for _, lose := range []func() error{
			func() error { return vfs.WriteFile(s.disks[3], "/data/metadata", nil) },
			func() error { return s.disks[3].Remove("/data/metadata") },
		} {
			s.must(lose())
			if err := s.openAll(3); !strings.Contains(fmt.Sprint(err), "with an empty data directory the broker copies all data from the other brokers") {
				t.Errorf("Open: %v", err)
			}
		}
	})
}

func TestAMemberThatWaitsForAMajorityNamesWhoIsMissing(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		for _, id := range all3 {
			s.stop(id)
		}
		var log testkit.Log
		s.tune = func(_ int32, cfg *broker.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) }
		if err := s.openAll(2); err == nil || !strings.Contains(log.String(), `majority of the cluster's brokers" missing="[b1:9093 b3:9093]"`) {
			t.Errorf("Open: %v, with the log\n%s", err, log.String())
		}
	})
}

func TestNoClusterIsFoundedWhileAListedBrokerIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := broker.Open(ctx, s.config(1)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Open: %v", err)
		}
		if _, err := s.disks[1].Stat("/data/metadata"); err == nil {
			t.Error("it has written metadata")
		}
	})
}

// openAll opens the brokers of a new cluster, closes those that have opened within a minute, and returns the errors.
func (s *site) openAll(ids ...int32) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	errs := make([]error, len(ids))
	for i, id := range ids {
		cfg := s.config(id)
		wg.Go(func() {
			var b *broker.Broker
			if b, errs[i] = broker.Open(ctx, cfg); b != nil {
				errs[i] = b.Close()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func TestMistakesInANewClusterAreNamed(t *testing.T) {
	for want, tune := range map[string]func(int32, *broker.Config){
		"the same list in the same order": func(id int32, cfg *broker.Config) {
			cfg.Cluster.Peers = slices.Concat(cfg.Cluster.Peers[id-1:], cfg.Cluster.Peers[:id-1])
		},
		"broker 2 is running at": func(id int32, cfg *broker.Config) { cfg.NodeID = min(id, 2) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 3)
			s.tune = tune
			if err := s.openAll(all3...); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v; want %q", err, want)
			}
		})
	}
}

func TestADirectoryFromABackupIsRefused(t *testing.T) {
	for _, otherController := range []bool{false, true} {
		inCluster(t, func(t *testing.T, s *site) {
			s.stop(3)
			backup := s.disks[3].Kill()
			s.start(3)
			s.create("t", nil, all3)
			s.stop(3)
			if otherController { // it does not know what broker 3 has acknowledged
				s.stop(1)
				s.start(1)
			}
			s.disks[3] = backup
			if err := s.openAll(3); err == nil || !strings.Contains(err.Error(), "an old copy") {
				t.Errorf("Open: %v", err)
			}
		})
	}
}
