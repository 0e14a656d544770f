// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/internal/sys/vfs"
)

func TestMirrorHasEqualOffsetsAndTakesProducersOnlyOncePromoted(t *testing.T) {
	withMirror(t, func(t *testing.T, east, west *lone) {
		ctx, c, cl := t.Context(), west.conn(), west.client()
		mustProduce(east.conn(), "t", "a", "b")
		awaitLog(t, c, "0:a 1:b end 2")
		awaitMirrors(t, cl, "t following 0")

		if p := produce(c, -1, "t", 0, batch("x")); p.ErrorCode != kerr.PolicyViolation.Code || !strings.Contains(deref(p.ErrorMessage), "mirror") {
			t.Errorf("produce to a mirror: code %d, %s", p.ErrorCode, deref(p.ErrorMessage))
		}
		tx := west.client(kgo.TransactionalID("here"), kgo.MaxVersions(kversion.V3_7_0())) // adds its partitions before it produces
		west.s.must(tx.BeginTransaction())
		refused := tx.ProduceSync(ctx, records("t", []string{"x"})...).FirstErr()
		west.s.must(tx.EndTransaction(ctx, kgo.TryAbort))
		grown, _ := west.admin().UpdatePartitions(ctx, 2, "t")
		deleted, _ := west.admin().DeleteRecords(ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 1}}})
		for i, err := range []error{refused, grown.Error(), deleted.Error()} {
			if !errors.Is(err, kerr.PolicyViolation) {
				t.Errorf("change %d of a mirror: %v, want %v", i, err, kerr.PolicyViolation)
			}
		}

		mustProduce(east.conn(), "t", "c")
		promote(t, cl, mirrors.Draining)
		mustProduce(east.conn(), "t", "late")
		time.Sleep(time.Minute)
		mustProduce(c, "t", "d")
		awaitLog(t, c, "0:a 1:b 2:c 3:d end 4")
		if got := configsSet(west.admin(), "t"); got != "map[]" {
			t.Errorf("configs after the promotion: %s", got)
		}
	})
}

func TestMirrorFollowsTopicsPartitionsAndConfigs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newSite(t, 0), t.Context()
		east := s.lone("east", func(cfg *broker.Config) { s.must(cfg.Set("log.retention.ms", "-1")) })
		west := s.lone("west", func(cfg *broker.Config) { cfg.Mirror = s.mirrorOf("east", "west"); cfg.Mirror.Topics = "t|u" })
		adm := west.admin()
		mustCreate(east.conn(), "t", 1, "max.message.bytes", "5000", "flush.messages", "7")
		mustCreate(east.conn(), "tt", 1)
		awaitMirrors(t, west.client(), "t following 0")
		await(t, "map[max.message.bytes:5000 mirror.state:following retention.ms:-1]", func() string { return configsSet(adm, "t") })

		alter := func(alter func(cfgs []kadm.AlterConfig) (kadm.AlterConfigsResponses, error), name, value string) error {
			resp, err := alter([]kadm.AlterConfig{{Name: name, Value: &value}})
			s.must(err)
			return resp[0].Err
		}
		replace := func(adm *kadm.Client, topic, name, value string) error {
			return alter(func(c []kadm.AlterConfig) (kadm.AlterConfigsResponses, error) {
				return adm.AlterTopicConfigsState(ctx, c, topic)
			}, name, value)
		}
		s.must(replace(adm, "t", "flush.ms", "9")) // which leaves out all other configs
		s.must(replace(east.admin(), "t", "segment.ms", "60000"))
		_, err := east.admin().UpdatePartitions(ctx, 2, "t")
		s.must(err)
		produce(east.conn(), -1, "t", 1, batch("a"))
		c := west.conn()
		await(t, "0:a end 1", func() string { return logOf(c, "t", 1) })
		await(t, "map[flush.ms:9 mirror.state:following retention.ms:-1 segment.ms:60000]", func() string { return configsSet(adm, "t") })

		mustCreate(c, "own", 1)
		for i, err := range []error{
			replace(adm, "t", "retention.ms", "1"), replace(adm, "t", mirrors.SourceConfig, "a/b"), replace(adm, "t", mirrors.StateConfig, "gone"),
			replace(adm, "own", mirrors.StateConfig, "following"), kerr.ErrorForCode(create(c, "u", 1, mirrors.StateConfig, "following").ErrorCode),
		} {
			if !errors.Is(err, kerr.InvalidConfig) {
				t.Errorf("change %d: %v, want %v", i, err, kerr.InvalidConfig)
			}
		}
	})
}

func TestMirrorKeepsTransactionsAndAForcedPromotionAbortsOpenOnes(t *testing.T) {
	withMirror(t, func(t *testing.T, east, west *lone) {
		tx, ctx := east.client(kgo.TransactionalID("a"), kgo.TransactionTimeout(10*time.Minute)), t.Context()
		leaveOpen(t, tx, "kept")
		east.s.must(tx.EndTransaction(ctx, kgo.TryCommit))
		leaveOpen(t, tx, "aborted")
		east.s.must(tx.EndTransaction(ctx, kgo.TryAbort))
		leaveOpen(t, tx, "open")
		mustProduce(east.conn(), "t", "plain")
		awaitLog(t, west.conn(), "0:kept 1:COMMIT 2:aborted 3:ABORT 4:open 5:plain end 6")

		_, _, err := west.client(kgo.TransactionalID("b")).ProducerID(ctx) // the coordinator begins, and looks for transactions
		west.s.must(err)
		west.s.must(mirrors.Set(ctx, west.client(), "t", mirrors.Draining))
		awaitMirrors(t, west.client(), "t draining 0 partition 0 waits for the end of the transaction at offset 4")

		east.stop()
		west.stop()
		west.cfg.Mirror = broker.Mirror{}
		west.start()
		awaitMirrors(t, west.client(), "t draining -1 the broker was started without a source")
		promote(t, west.client(), mirrors.Promoting)
		west.crash(rand.New(rand.NewPCG(1, 1)))
		west.start()
		mustProduce(west.conn(), "t", "new")
		awaitLog(t, west.conn(), "0:kept 1:COMMIT 2:aborted 3:ABORT 4:open 5:plain 6:ABORT 7:new end 8")
		got := take(ctx, t, west.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 3)
		if !slices.Equal(got, []string{"kept", "new", "plain"}) {
			t.Errorf("committed records: %v", got)
		}
	})
}

func TestAProducerWithTheIDOfOneOfTheSourceLosesNothing(t *testing.T) {
	withMirror(t, func(t *testing.T, east, west *lone) {
		here, there := west.client(), east.client()
		ours, _, _ := here.ProducerID(t.Context())
		if theirs, _, _ := there.ProducerID(t.Context()); ours != theirs {
			t.Fatalf("the producers have the ids %d and %d: the test needs equal ones", ours, theirs)
		}
		east.s.must(there.ProduceSync(t.Context(), records("t", []string{"there"})...).FirstErr())
		promote(t, here, mirrors.Draining)
		west.s.must(here.ProduceSync(t.Context(), records("t", []string{"here"})...).FirstErr())
		awaitLog(t, west.conn(), "0:there 1:here end 2")
	})
}

func TestMirrorFollowsDeletionsEvenPastItsEnd(t *testing.T) {
	withMirror(t, func(t *testing.T, east, west *lone) {
		deleteTo := func(offset int64) {
			resp, err := east.admin().DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: offset}}})
			east.s.must(cmp.Or(err, resp.Error()))
		}
		mustProduce(east.conn(), "t", "a", "b")
		awaitLog(t, west.conn(), "0:a 1:b end 2")
		deleteTo(1)
		awaitLog(t, west.conn(), "1:b end 2")

		// The mirror misses the marker of a transaction. First nothing follows it, then a batch that is deleted in part.
		tx := east.client(kgo.TransactionalID("a"))
		for _, step := range []struct {
			open  string
			more  []string
			start int64
			want  string
		}{{"1:b 2:open end 3", nil, 4, "end 4"}, {"4:open end 5", []string{"c", "d"}, 7, "7:d end 8"}} {
			leaveOpen(t, tx, "open")
			awaitLog(t, west.conn(), step.open)
			west.stop()
			east.s.must(tx.EndTransaction(t.Context(), kgo.TryCommit))
			if synctest.Wait(); step.more != nil {
				mustProduce(east.conn(), "t", step.more...)
			}
			deleteTo(step.start)
			west.start()
			c := west.conn()
			awaitLog(t, c, step.want)
			if p := fetch(c, "t", step.start); p.LastStableOffset != p.HighWatermark {
				t.Errorf("last stable offset %d, high watermark %d", p.LastStableOffset, p.HighWatermark)
			}
		}
		late := east.s.lone("late", func(cfg *broker.Config) { cfg.Mirror = east.s.mirrorOf("west", "late") })
		awaitLog(t, late.conn(), "7:d end 8")
	}, "retention.ms", "-1")
}

func TestMirrorCopiesACompactedLogWithItsGaps(t *testing.T) {
	withMirror(t, func(t *testing.T, east, west *lone) {
		put := func(key, value string) {
			r := seglog.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key)}
			if value != "" {
				r.Value = []byte(value)
			}
			east.s.must(kerr.ErrorForCode(produce(east.conn(), -1, "t", 0, seglog.BuildBatch([]seglog.Record{r})).ErrorCode))
			time.Sleep(time.Minute)
		}
		put("a", "1")
		awaitLog(t, west.conn(), "0:1 end 1")
		west.stop()
		for _, kv := range [][2]string{{"a", "2"}, {"a", "3"}, {"b", "4"}, {"b", ""}} {
			put(kv[0], kv[1])
		}
		awaitLog(t, east.conn(), "2:3 4: end 5")
		west.start()
		awaitLog(t, west.conn(), "2:3 end 5") // by its own compaction, so this log ends with a gap
		late := east.s.lone("late", func(cfg *broker.Config) { cfg.Mirror = east.s.mirrorOf("west", "late") })
		promote(t, late.client(), mirrors.Draining)
		awaitLog(t, late.conn(), "2:3 end 5")
	}, "cleanup.policy", "compact", "max.compaction.lag.ms", "1000", "delete.retention.ms", "0", "min.cleanable.dirty.ratio", "0")
}

func TestMirrorStopsAndKeepsItsRecordsIfTheSourceDiverges(t *testing.T) {
	restore := func(east *lone, backup *vfs.CrashMem) {
		east.stop()
		east.disk = backup
		east.start()
	}
	for want, diverge := range map[string]func(east *lone, backup *vfs.CrashMem){
		"its partition 0 ends at offset 1, the mirror's at 2": restore,
		"its partition 0 has other records at offset 1 than the mirror": func(east *lone, backup *vfs.CrashMem) {
			restore(east, backup)
			mustProduce(east.conn(), "t", "x")
			mustProduce(east.conn(), "t", "y")
		},
		"its topic was deleted and recreated": func(east *lone, _ *vfs.CrashMem) {
			_, err := east.admin().DeleteTopic(east.s.t.Context(), "t")
			east.s.must(err)
			mustCreate(east.conn(), "t", 1)
			mustProduce(east.conn(), "t", "a", "b", "c")
		},
	} {
		t.Run(want, func(t *testing.T) {
			withMirror(t, func(t *testing.T, east, west *lone) {
				mustProduce(east.conn(), "t", "a")
				east.stop()
				backup := east.disk.Crash(rand.New(rand.NewPCG(1, 1)))
				east.start()
				mustProduce(east.conn(), "t", "b")
				awaitLog(t, west.conn(), "0:a 1:b end 2")
				west.stop()
				diverge(east, backup)
				west.start()
				awaitMirrors(t, west.client(), "t stopped -1 the source has diverged: "+want)
				promote(t, west.client(), mirrors.Promoting)
				awaitLog(t, west.conn(), "0:a 1:b end 2")
			})
		})
	}
}

func TestGroupsGoOnWhereTheyWereAtTheSource(t *testing.T) {
	withMirror(t, func(t *testing.T, east, west *lone) {
		there, here := east.admin(), west.admin()
		follows := func(group string, set, want int64) {
			t.Helper()
			moveGroup(t, there, group, set)
			time.Sleep(15 * time.Second)
			if got := committedAt(here, group); got != want {
				t.Errorf("group %s is at %d at the source, and here at %d; want %d", group, set, got, want)
			}
		}
		mustProduce(east.conn(), "t", "a", "b", "c", "d")
		follows("g", 2, 2)
		follows("g", 1, 1)
		follows("g", 100, 4)
		follows("ahead", 1, 1)
		moveGroup(t, here, "ahead", 3)
		follows("ahead", 2, 3)
		follows("active", 3, 3)
		member := west.client(kgo.ConsumerGroup("active"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		if got := take(t.Context(), t, member, 1); !slices.Equal(got, []string{"d"}) {
			t.Errorf("the group reads %v, want d", got)
		}
		follows("active", 4, 3)

		moveGroup(t, there, "last", 2)
		promote(t, west.client(), mirrors.Draining)
		follows("last", 3, 2)
	})
}

func TestMirrorFollowsTheSourcesACLsAndLeavesOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newSite(t, 0), t.Context()
		guard := func(cfg *broker.Config) { cfg.ACLs, cfg.SuperUsers = true, []string{"User:ANONYMOUS"} }
		east := s.lone("east", guard)
		mustCreate(east.conn(), "t", 1)
		west := s.lone("west", func(cfg *broker.Config) { guard(cfg); cfg.Mirror = s.mirrorOf("east", "west") })
		rule := func(user string) *kadm.ACLBuilder {
			return kadm.NewACLs().Allow("User:" + user).AllowHosts().Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
		}
		must := func(_ any, err error) { s.must(err) }
		must(east.admin().CreateACLs(ctx, rule("ann").Topics("t", "other").Groups("g")))
		must(east.admin().CreateACLs(ctx, rule("root").Clusters().Operations(kadm.OpAlter)))
		must(west.admin().CreateACLs(ctx, rule("local").Topics("t")))
		awaitACLs := func(want string) {
			t.Helper()
			adm := west.admin()
			await(t, want, func() string {
				found, err := adm.DescribeACLs(ctx, kadm.NewACLs().AnyResource().Allow().AllowHosts().Operations().ResourcePatternType(kadm.ACLPatternAny))
				s.must(err)
				var all []string
				for _, a := range found[0].Described {
					all = append(all, a.Principal+"/"+a.Name)
				}
				return fmt.Sprint(sorted(all))
			})
		}
		awaitACLs("[User:ann/g User:ann/t User:local/t]")
		west.stop()
		must(east.admin().DeleteACLs(ctx, rule("ann").Topics("t")))
		west.start()
		awaitACLs("[User:ann/g User:local/t]")
	})
}

func TestBrokersThatMirrorEachOtherMakeNoLoop(t *testing.T) {
	withMirror(t, func(t *testing.T, east, west *lone) {
		mustCreate(west.conn(), "w", 1)
		east.stop()
		east.cfg.Mirror = east.s.mirrorOf("west", "east")
		east.start()
		mustProduce(east.conn(), "t", "a")
		awaitLog(t, west.conn(), "0:a end 1")
		_, err := east.admin().DeleteTopic(t.Context(), "t")
		east.s.must(err)
		time.Sleep(time.Minute)
		awaitMirrors(t, east.client(), "w following 0")
		awaitMirrors(t, west.client(), "t following 0 the source has no such topic")
		awaitLog(t, west.conn(), "0:a end 1")
	})
}

func TestMirrorTellsItsLagAndLastContact(t *testing.T) {
	withMirror(t, func(t *testing.T, east, west *lone) {
		reg := prometheus.NewRegistry()
		west.stop()
		west.cfg.Metrics = reg
		west.start()
		mustProduce(east.conn(), "t", "a")
		awaitLog(t, west.conn(), "0:a end 1")
		west.SetFollower("t", 0, 2, 1) // which holds the high watermark back
		mustProduce(east.conn(), "t", "b", "c")
		awaitMirrors(t, west.client(), "t following 2")
		west.s.must(mirrors.Set(t.Context(), west.client(), "t", mirrors.Draining))
		awaitMirrors(t, west.client(), "t draining 2 partition 0 waits for its replicas")
		east.stop()
		gone := time.Now().Unix()
		time.Sleep(time.Minute)
		s := scrapeOf(t, reg)
		lag, contact := s.value("mirror_lag_records", "topic", "t"), s.value("mirror_last_contact_timestamp_seconds", "topic", "t")
		if lag != 2 || int64(contact) > gone || int64(contact) < gone-1 {
			t.Errorf("lag %v, last contact %v; want 2, %v", lag, contact, gone)
		}
	})
}

func TestMirrorEqualsItsSourceAfterCrashesOfBoth(t *testing.T) {
	for seed := range uint64(3) {
		withMirror(t, func(t *testing.T, east, west *lone) {
			rng := rand.New(rand.NewPCG(seed, 21))
			for i := range 40 {
				mustProduce(east.conn(), "t", numbered(fmt.Sprint(i), 1+rng.IntN(3))...)
				time.Sleep(time.Duration(rng.IntN(400)) * time.Millisecond)
				if victim := []*lone{east, west, west, nil, nil, nil}[rng.IntN(6)]; victim != nil {
					victim.crash(rng)
					victim.start()
				}
			}
			promote(t, west.client(), mirrors.Draining)
			if got, want := logOf(west.conn(), "t", 0), logOf(east.conn(), "t", 0); got != want {
				t.Errorf("seed %d: the mirror has\n%s\nand the source\n%s", seed, got, want)
			}
		}, "flush.messages", "1")
	}
}

func TestMirrorFollowsTheLeadersOfTheSource(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, []int32{1, 2, 3})
		west := s.lone("west", func(cfg *broker.Config) { cfg.Mirror = s.mirrorOf("b1", "west") })
		for id, want := range []string{"0:a end 1", "0:a 1:a end 2", "0:a 1:a 2:a end 3"} {
			s.crash(int32(id + 1))
			time.Sleep(30 * time.Second)
			s.must(s.client().ProduceSync(t.Context(), records("t", []string{"a"})...).FirstErr())
			awaitLog(t, west.conn(), want)
			s.start(int32(id + 1))
			time.Sleep(5 * time.Second)
		}
	})
}

func TestAClusterMirrorsAndIsPromotedThroughFailovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 3)
		east := s.lone("east", nil)
		mustCreate(east.conn(), "t", 3)
		s.tune = func(id int32, cfg *broker.Config) { cfg.Mirror = s.mirrorOf("east", hostOf(id)) }
		mustProduce(east.conn(), "t", "deleted", "too")
		_, err := east.admin().DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 2}}})
		s.must(err)
		s.start(1, 2, 3)
		for id := range int32(3) {
			for p := range int32(3) {
				produce(east.conn(), -1, "t", p, batch(fmt.Sprint(id)))
			}
			time.Sleep(time.Second)
			s.crash(id + 1)
			moveGroup(t, east.admin(), "g", int64(id+1))
			time.Sleep(30 * time.Second)
			if got := committedAt(kadm.NewClient(s.client()), "g"); got != int64(id+1) {
				t.Errorf("without broker %d the group is at %d", id+1, got)
			}
			s.start(id + 1)
			time.Sleep(5 * time.Second)
		}
		leaveOpen(t, east.client(kgo.TransactionalID("a")), "open")
		time.Sleep(2 * time.Second)
		east.stop()
		s.must(mirrors.Set(t.Context(), s.client(), "t", mirrors.Promoting))
		s.crash(1)
		s.must(mirrors.AwaitPromotion(t.Context(), s.client(), "t"))
		s.must(s.client().ProduceSync(t.Context(), records("t", []string{"new"})...).FirstErr())
		for p, want := range []string{"2:0 3:1 4:2 5:open 6:ABORT 7:new end 8", "0:0 1:1 2:2 end 3", "0:0 1:1 2:2 end 3"} {
			if got := []string{logOf(s.at(2), "t", int32(p)), logOf(s.at(3), "t", int32(p))}; !slices.Contains(got, want) {
				t.Errorf("partition %d: %q, want %q", p, got, want)
			}
		}
	})
}
