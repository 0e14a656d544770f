// SPDX-License-Identifier: Apache-2.0

package partitions_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
	"github.com/millrace/millrace/internal/testkit/brokertest"
)

func TestReassignMovesPartitionsAndElectsTheirLeaders(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 2, 1, 8)
		before := s.must("partitions list orders")
		s.must("partitions reassign orders --to 3,2 --throttle 1MiB --dry-run", "nothing was changed")
		if s.must("partitions list orders") != before || s.throttled("orders") {
			t.Error("a dry run has changed something")
		}
		s.must("partitions reassign orders --to 3,2", "reassigned 2 partitions")
		s.wantOn("orders:0", 3, 2)
		s.wantOn("orders:1", 2, 3)
		s.must("partitions reassign orders:0 --to 3,2", "nothing to move")
		s.must("partitions reassign orders:0 --to 2,3", "elected 1 preferred leader")
		s.wantOn("orders:0", 2, 3)

		const plan = "\ufeff" + `{"version":1,"partitions":[{"topic":"orders","partition":1,"replicas":[1],"log_dirs":["any"]}]}`
		if out, _, err := s.runWith(t.Context(), plan, "partitions reassign --file - --json"); err != nil || !strings.Contains(out, `"finished": true`) {
			t.Fatalf("reassign --file: %v\n%s", err, out)
		}
		s.wantOn("orders:1", 1)
		s.wantRecords("orders", 16)
	})
}

func TestAnInterruptedMoveGoesOnAndWaitCleansUp(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 1, 1, 200)
		s.must("partitions reassign orders --to 1")
		ctx, interrupt := context.WithCancel(t.Context())
		defer time.AfterFunc(15*time.Second, interrupt).Stop()
		_, notes, err := s.runWith(ctx, "", "partitions reassign orders --to 2,1 --throttle 2KiB")
		if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "reassign --wait") || !strings.Contains(notes, "1 partition still moving: ") {
			t.Fatalf("the interrupted command returns %v, after %q", err, notes)
		}
		moving := s.list("--moving")
		if len(moving) != 1 || moving[0].Move.Copied <= 0 || moving[0].Move.Copied >= moving[0].Move.Total || !s.throttled("orders") {
			t.Fatalf("moving are %+v, want one that is throttled and partly copied", moving)
		}
		if got := s.list("orders --under-replicated"); len(got) != 0 {
			t.Errorf("a replica that is added counts as out of sync: %+v", got)
		}
		s.must("partitions list --moving", "moving to 2,1: ", "KiB of ")
		s.must("partitions reassign --wait --throttle 1MiB", "removed the throttle", "1 move ended")
		s.wantOn("orders", 2, 1)
		if s.throttled("orders") {
			t.Error("the throttle has stayed")
		}
		s.wantRecords("orders", 200)
	})
}

func TestATargetThatReturnsGetsTheNewRate(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 1, 1, 600)
		s.must("partitions reassign orders --to 1")
		s.must("partitions reassign orders --to 2 --throttle 1KiB --no-wait")
		s.stop(2)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // the old rate needs ten
		defer cancel()
		var waiting sync.WaitGroup
		waiting.Go(func() {
			if _, notes, err := s.runWith(ctx, "", "partitions reassign --wait --throttle 50MiB"); err != nil || !strings.Contains(notes, "broker 2 is down: it gets") {
				t.Errorf("the command returns %v, after %.200q", err, notes)
			}
		})
		<-time.After(5 * time.Second)
		s.Start(2)
		waiting.Wait()
	})
}

func TestCancelTakesPartitionsBackAndKeepsTheThrottleOfOthers(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 2, 1, 200)
		s.must("partitions reassign orders --to 1")
		s.must("partitions reassign orders --to 2 --throttle 1KiB --no-wait", "started 2 moves")
		s.must("partitions reassign orders:0 --cancel", "cancelled 1 move")
		if s.wantOn("orders:0", 1); !s.throttled("orders") {
			t.Error("the other move has lost its throttle")
		}
		s.must("partitions reassign --cancel", "cancelled 1 move", "removed the throttle")
		if s.wantOn("orders:1", 1); s.throttled("orders") {
			t.Error("the throttle has stayed")
		}
		s.must("partitions reassign --cancel", "no move to cancel")
	})
}

func TestAWaitingCommandFailsIfItsMoveIsCancelled(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 1, 1, 200)
		s.must("partitions reassign orders --to 1")
		done := make(chan struct{})
		go func() {
			defer close(done)
			s.fails("partitions reassign orders --to 2 --throttle 1KiB", cli.ExitFailed, "orders:0: the move to 2 was cancelled")
		}()
		brokertest.Await(t, "the partition moves", func() bool { return len(s.list("orders --moving")) == 1 })
		s.must("partitions reassign --cancel")
		<-done
	})
}

func TestAMoveIsWaitedForWhileTheControllerStops(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 1, 3, 100)
		all := s.brokers()
		controller := all[slices.IndexFunc(all, func(b replicas.Broker) bool { return b.Role == "controller" })].ID
		s.Start(4)
		done := make(chan error)
		go func() {
			_, _, err := s.runWith(t.Context(), "", "partitions reassign orders --to 4 --throttle 4KiB")
			done <- err
		}()
		brokertest.Await(t, "the partition moves", func() bool { return len(s.list("orders --moving")) == 1 })
		s.stop(controller)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		s.wantOn("orders", 4)
	})
}

func TestBalanceRaisesTheFactorAndUsesANewBroker(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 12, 1, 2)
		s.withGroup("orders")
		s.must("partitions reassign orders --to 1")
		s.fails("partitions balance --replicas 4", cli.ExitFailed, "only 3 live, uncordoned brokers")
		s.must("partitions balance --replicas 2 --throttle 1MiB", "removed the throttle")
		for _, p := range s.list("") {
			if internal := strings.HasPrefix(p.Topic, "__"); len(p.ISR) != map[bool]int{false: 2, true: 3}[internal] {
				t.Errorf("after --replicas 2: %+v", p)
			}
		}
		s.Racks[4] = "b"
		s.Start(4)
		s.must("partitions balance orders --replicas 3")
		held, led := map[int32]int{}, map[int32]int{}
		for _, p := range s.list("orders") {
			if led[p.Leader]++; min(p.Replicas[0], p.Replicas[1], p.Replicas[2]) > 2 || max(p.Replicas[0], p.Replicas[1], p.Replicas[2]) < 3 {
				t.Errorf("%+v is in one rack", p)
			}
			for _, id := range p.ISR {
				held[id]++
			}
		}
		for id := range int32(4) {
			if held[id+1] != 9 || led[id+1] != 3 {
				t.Errorf("replicas by broker %v and leaders %v, want 9 and 3 each", held, led)
			}
		}
		s.must("partitions balance orders", "nothing to move")

		s.must("configs alter broker 4 --set cordoned.log.dirs=*")
		brokertest.Await(t, "broker 4 is cordoned", func() bool { return s.brokers()[3].Cordoned })
		if s.must("partitions balance"); s.brokers()[3].Replicas != 0 {
			t.Errorf("a cordoned broker has replicas: %+v", s.brokers())
		}
		s.wantRecords("orders", 24)
	}, "a", "a", "b")
}

func TestElectGivesBackPreferredLeadersAndRevivesOfflinePartitions(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 1, 3, 1)
		s.fill("solo", 1, 1, 1)
		s.must("partitions reassign orders --to 3,1,2")
		s.must("partitions reassign solo --to 3")
		s.stop(3)
		s.must("partitions list orders --under-replicated", "under-replicated")
		if got := s.list("--offline"); len(got) != 1 || got[0].Topic != "solo" {
			t.Errorf("offline are %+v, want solo", got)
		}
		s.fails("partitions elect orders", cli.ExitFailed, "orders:0: the preferred leader, broker 3, is not in sync")
		s.fails("partitions elect --unclean", cli.ExitFailed, "solo:0: none of the replicas 3 is on a live broker")
		s.must("partitions balance solo", "skipped for lack of a leader: solo:0")
		s.must("partitions reassign solo --to 1 --no-wait")
		s.must("partitions elect solo:0 --unclean", "elected a leader of solo:0")
		s.must("partitions reassign --wait")
		s.wantOn("solo", 1)
		s.fails("partitions reassign solo --to 3", cli.ExitFailed, "broker 3 is down")

		s.Start(3)
		brokertest.Await(t, "all is in sync", func() bool { return len(s.list("--under-replicated")) == 0 })
		s.must("partitions elect orders", "elected a leader of orders:0")
		s.wantOn("orders", 3, 1, 2)
		s.must("partitions elect orders", "no partition needs an election")
	})
}

func TestBadInputGetsAClearError(t *testing.T) {
	inCluster(t, func(t *testing.T, s site) {
		s.fill("orders", 1, 1, 1)
		for line, want := range map[string]string{
			"partitions reassign":                              "want TOPIC[:PARTITION] --to",
			"partitions reassign orders":                       "say where orders goes",
			"partitions reassign --to 1":                       "--to needs a TOPIC",
			"partitions reassign orders:x --to 1":              "want TOPIC or TOPIC:PARTITION",
			"partitions reassign :0 --to 1":                    "want TOPIC or TOPIC:PARTITION",
			"partitions reassign orders --to 1,1":              "broker 1 is listed twice",
			"partitions reassign orders --to=-1":               "-1 is not the id of a broker",
			"partitions reassign orders --to 1 --cancel":       "--cancel takes neither",
			"partitions reassign orders --file plan.json":      "leave out topics",
			"partitions reassign --file missing.json":          "--file missing.json: ",
			"partitions reassign --wait --no-wait":             "exclude each other",
			"partitions reassign orders --to 1 --throttle 50":  "1KiB or more",
			"partitions reassign orders --to 1 --throttle NaN": "1KiB or more",
			"partitions balance orders:0":                      "whole topics",
			"partitions balance --replicas 0":                  "must be 1 or more",
			"brokers remove b1":                                "not the id of a broker",
		} {
			s.fails(line, cli.ExitUsage, want)
		}
		for line, want := range map[string]string{
			"partitions list nothing":             "topic nothing does not exist",
			"partitions balance order":            "topic order does not exist",
			"partitions elect orders:1":           "orders:1 does not exist: the topic has 1 partition",
			"partitions reassign orders --to 1,7": "there is no broker 7: the cluster has 1,2,3",
			"brokers remove 7":                    "there is no broker 7",
		} {
			s.fails(line, cli.ExitFailed, want)
		}
		const entry = `{"topic":"orders","partition":0,"replicas":[1]}`
		for file, want := range map[string]string{
			``:                                "EOF; want {",
			`{"topics":[{"topic":"orders"}]}`: "names no partition",
			`{"version":2}`:                   "version 2 is not known",
			`{"partitions":[{"topic":"orders","replicas":[1]}]}`:                                 "entry 1 needs",
			`{"partitions":[{"topic":"orders","partition":0}]}`:                                  "orders:0: no replicas",
			`{"partitions":[` + entry + `,` + entry + `]}`:                                       "listed twice",
			`{"partitions":[` + entry + `]} {}`:                                                  "more than one JSON value",
			`{"partitions":[{"topic":"orders","partition":0,"replicas":[1],"log_dirs":["/a"]}]}`: `can only be "any"`,
		} {
			if _, _, err := s.runWith(t.Context(), file, "partitions reassign --file -"); cli.ExitCode(err) != cli.ExitUsage || !strings.Contains(err.Error(), want) {
				t.Errorf("the file %s: %v, want %q", file, err, want)
			}
		}
	})
}
