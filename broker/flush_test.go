// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

func TestByDefaultASingleBrokerKeepsWhatItAcknowledgedThroughAPowerCut(t *testing.T) {
	config := func(disk vfs.FS) broker.Config {
		return broker.Config{Dir: "/d", OffsetsPartitions: 1, TransactionPartitions: 1, Logger: quiet}.On(disk)
	}
	disk := vfs.NewCrashMem()
	c := dial(t, open(t, config(disk)))
	mustCreate(c, "plain", 1)
	mustCreate(c, "results", 1)
	awaitGroups(c)
	x := newTransactor(c, "tx", 2)
	x.send("results", "result")
	x.commitOffset("in a transaction", "plain", 1)
	x.end(true)
	mustProduce(c, "plain", "a")
	commitAt(c, "alone", "plain", 1)
	for _, seed := range testkit.Seeds(t, 12) {
		c := dial(t, open(t, config(disk.Crash(rand.New(rand.NewPCG(seed, 1))))))
		awaitGroups(c)
		results, stuck := committedValues(c, "results")
		if got := append(readAll(c, "plain"), results...); stuck || !slices.Equal(got, []string{"a", "result"}) {
			t.Errorf("seed %d: %q (stuck: %t)", seed, got, stuck)
		}
		for _, group := range []string{"in a transaction", "alone"} {
			got := do[*kmsg.OffsetFetchResponse](c, &kmsg.OffsetFetchRequest{Version: 7, Group: group}).Topics
			if len(got) != 1 || got[0].Partitions[0].Offset != 1 {
				t.Errorf("seed %d: group %q has %v", seed, group, got)
			}
		}
	}
}

func TestAClusterSyncsAPartitionAsLongAsItHasOneReplica(t *testing.T) {
	for mode, want := range map[broker.FlushMode][]bool{
		broker.FlushAuto: {true, false}, broker.FlushOS: {false, false}, broker.FlushBatch: {true, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 3)
			var synced atomic.Bool
			s.tune = func(_ int32, cfg *broker.Config) {
				cfg.Flush.Mode = mode
				*cfg = cfg.On(vfs.Faults(cfg.Disk(), func(op vfs.Op) error {
					if op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, ".log") {
						synced.Store(true)
					}
					return nil
				}))
			}
			s.start(all3...)
			s.create("t", nil, []int32{1})
			syncs := func() bool {
				synctest.Wait()
				synced.Store(false)
				mustProduce(s.at(1), "t", "a")
				return synced.Load()
			}
			got := []bool{syncs()}
			var move kadm.AlterPartitionAssignmentsReq
			move.Assign("t", 0, all3)
			_, err := kadm.NewClient(s.client()).AlterPartitionAssignments(t.Context(), move)
			s.must(err)
			s.awaitState(1, "t", "leader 1 of [1 2 3], isr [1 2 3]")
			syncs() // the end of the move
			if got = append(got, syncs()); !slices.Equal(got, want) {
				t.Errorf("mode %d: synced with one replica and with three: %v, want %v", mode, got, want)
			}
		})
	}
}
