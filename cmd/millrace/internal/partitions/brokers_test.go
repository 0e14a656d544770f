// SPDX-License-Identifier: Apache-2.0

package partitions_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
	"github.com/millrace/millrace/internal/testkit/brokertest"
)

// wantGone checks that a broker has left the cluster, and that each partition is whole on factor others.
func (s site) wantGone(id int32, factor int) {
	s.t.Helper()
	s.AwaitExit(id)
	brokertest.Await(s.t, "the broker is not listed", func() bool {
		return !slices.ContainsFunc(s.brokers(), func(b replicas.Broker) bool { return b.ID == id })
	})
	for _, p := range s.list("") {
		if len(p.Replicas) != factor || len(p.ISR) != factor || slices.Contains(p.Replicas, id) {
			s.t.Errorf("without broker %d: %+v, want %d replicas", id, p, factor)
		}
	}
}

func TestBrokersAreListedWithRolesAndLoad(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 3, 3, 1)
		s.withGroup("orders")
		s.Start(4)
		s.stop(2)
		all, roles, leaders := s.brokers(), map[string]int{}, 0
		for _, b := range all {
			roles[b.Role]++
			leaders += b.Leaders
		}
		partitions := len(s.list(""))
		want := replicas.Broker{ID: 2, Address: "b2:9092", Rack: "b", Fenced: true, Role: all[1].Role, Replicas: partitions}
		if all[1] != want || leaders != partitions || roles["controller"] != 1 || roles["voter"] != 2 || roles["observer"] != 1 {
			t.Errorf("the brokers are %+v", all)
		}
	}, "a", "b", "c")
}

func TestABrokerWithAFullDiskIsListedAsDraining(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.FillDisk(3)
		s.must("topics create orders --partitions 3")
		brokertest.Await(t, "one broker drains", func() bool { return strings.Count(s.must("brokers list"), "draining") == 1 })
		if all := s.brokers(); !all[2].Draining {
			t.Errorf("the brokers are %+v", all)
		}
	})
}

func TestEachBrokerCanBeRemovedAliveOrDead(t *testing.T) {
	for _, c := range []struct {
		name, role string
		dead       bool
	}{{"the controller", "controller", false}, {"a voter", "voter", false}, {"a dead voter", "voter", true}} {
		t.Run(c.name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, s site) {
				s.fill("orders", 4, 3, 8)
				s.withGroup("orders")
				s.Start(4)
				all := s.brokers()
				id := all[slices.IndexFunc(all, func(b replicas.Broker) bool { return b.Role == c.role })].ID
				remove := "brokers remove " + string('0'+id)
				if c.dead {
					s.stop(id)
				}
				before := s.must("brokers list")
				if s.must(remove+" --dry-run", "__consumer_offsets", "nothing was changed"); s.must("brokers list") != before {
					t.Error("a dry run has changed something")
				}
				if out := s.must(remove+" --throttle 1MiB", "removed the throttle", "removed broker"); strings.Contains(out, "cordoned") == c.dead {
					t.Errorf("only a live broker is cordoned:\n%s", out)
				}
				s.wantGone(id, 3)
				s.wantRecords("orders", 32)
				s.must("groups describe readers", "lag          0")
			})
		})
	}
}

func TestAnInterruptedRemovalIsFinishedByTheSameCommand(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 1, 3, 40)
		s.withGroup("orders")
		s.Start(4)
		const remove = "brokers remove 3 --throttle 4KiB"
		ctx, interrupt := context.WithCancel(t.Context())
		defer time.AfterFunc(2*time.Second, interrupt).Stop()
		if _, _, err := s.runWith(ctx, "", remove); cli.ExitCode(err) != cli.ExitInterrupted {
			t.Fatalf("the interrupted command returns %v", err)
		}
		brokertest.Await(t, "the moves have ended", func() bool { return len(s.list("--moving")) == 0 })
		s.must(remove, "removed the throttle", "removed broker 3")
		s.wantGone(3, 3)
	})
}

func TestRemoveLowersTheFactorOnlyIfAllowed(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 3, 3, 2)
		s.withGroup("orders")
		s.fails("brokers remove 3", cli.ExitFailed, "add a broker first, or allow fewer replicas with --replicas 2")
		s.fails("brokers remove 3 --replicas 3", cli.ExitFailed, "--replicas 2")
		if s.brokers()[2].Cordoned {
			t.Error("a refused removal has cordoned the broker")
		}
		s.must("brokers remove 3 --replicas 1", "removed broker 3")
		s.wantGone(3, 2)
		s.must("brokers remove 1 --replicas 1", "removed broker 1")
		s.wantGone(1, 1)
		s.fails("brokers remove 2 --replicas 1", cli.ExitFailed, "the only live broker")
		s.wantRecords("orders", 6)
	})
}

func TestOtherCommandsWorkWithABrokerDown(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 3, 3, 2)
		s.fill("solo", 3, 1, 2)
		s.must("partitions reassign solo:0,1 --to 1")
		s.must("partitions reassign solo:2 --to 3")
		s.withGroup("orders")
		s.stop(3)
		s.wantRecords("orders", 6)
		for _, line := range []string{
			"topics list", "topics describe orders", "groups list", "groups describe readers", "offsets list orders", "txns list",
			"txns find-hanging --topic orders", "logdirs", "logdirs orders", "configs describe broker 2", "consume solo --partition 0 --exit",
		} {
			s.must(line)
		}
		for _, line := range []string{"logdirs --broker 3", "configs describe broker 3", "configs alter broker 3 --set message.max.bytes=100000"} {
			s.fails(line, cli.ExitFailed, "broker 3: it is down")
		}
		s.fails("consume solo --partition 2 --exit", cli.ExitFailed, "LEADER_NOT_AVAILABLE")
		if out := s.fails("offsets list solo", cli.ExitFailed, "partitions are left out"); strings.Count(out, "solo") != 2 {
			t.Errorf("offsets list prints\n%swant the two partitions that have a leader", out)
		}
		s.fails("brokers remove 3 --replicas 1", cli.ExitFailed, "no leader to copy from for solo:2")
		s.fails("brokers remove 2 --replicas 1", cli.ExitFailed, "remove the brokers that are down: 3")
	})
}
