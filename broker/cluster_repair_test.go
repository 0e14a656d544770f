// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

// A replicated is a cluster whose topic "t" has one partition, with a batch for each of written.
type replicated struct {
	*site
	dir     string
	written []string
}

// withRecords runs a test on a topic with ten batches on the given replicas. All that is acknowledged is synced.
func withRecords(t *testing.T, configs map[string]string, replicas []int32, test func(t *testing.T, r *replicated)) {
	synctest.Test(t, func(t *testing.T) {
		r := &replicated{site: newSite(t, 3), written: numbered("record", 10)}
		r.tune = func(_ int32, cfg *broker.Config) {
			cfg.Flush.Mode, cfg.Cluster.PreferredLeaderInterval, cfg.RetentionCheckInterval = broker.FlushBatch, 5*time.Second, 10*time.Second
		}
		r.start(all3...)
		r.create("t", configs, replicas)
		r.dir = fmt.Sprintf("/data/topics/%x/0", r.brokers[1].TopicID("t"))
		for _, v := range r.written {
			mustProduce(r.at(replicas[0]), "t", v)
		}
		test(t, r)
	})
}

// segments returns the names and the contents of a replica's segments.
func (r *replicated) segments(id int32) (names []string, contents [][]byte) {
	entries, _ := r.disks[id].ReadDir(r.dir)
	for _, e := range entries {
		if name := r.dir + "/" + e.Name(); strings.HasSuffix(name, ".log") {
			f, err := r.disks[id].OpenFile(name, os.O_RDONLY, 0)
			r.must(err)
			content, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<30))
			r.must(errors.Join(err, f.Close()))
			names, contents = append(names, name), append(contents, content)
		}
	}
	return names, contents
}

// edit calls change with the segment that has a record, and the position of its value.
func (r *replicated) edit(id int32, record int, change func(f vfs.File, content []byte, at int) error) {
	r.t.Helper()
	names, contents := r.segments(id)
	for i, content := range contents {
		if at := bytes.Index(content, []byte(r.written[record])); at >= 0 {
			f, err := r.disks[id].OpenFile(names[i], os.O_RDWR, 0)
			r.must(err)
			r.must(errors.Join(change(f, content, at), f.Sync(), f.Close()))
			return
		}
	}
	r.t.Fatalf("broker %d does not have record %d", id, record)
}

func (r *replicated) flip(id int32, record int) {
	r.edit(id, record, func(f vfs.File, content []byte, at int) error {
		_, err := f.WriteAt([]byte{content[at] ^ 1}, int64(at))
		return err
	})
}

func (r *replicated) shorten(id int32, record int) {
	r.edit(id, record, func(f vfs.File, _ []byte, at int) error { return f.Truncate(int64(at)) })
}

// read returns the records that the leader serves before the end or an error.
func (r *replicated) read(asked int32) (all []string) {
	var leader int32
	if _, err := fmt.Sscanf(r.state(asked, "t"), "leader %d", &leader); err != nil || r.brokers[leader] == nil {
		return nil
	}
	c := r.at(leader)
	defer c.nc.Close()
	for {
		got := values(r.t, fetch(c, "t", int64(len(all))).RecordBatches, int64(len(all)))
		if len(got) == 0 {
			return all
		}
		all = append(all, got...)
	}
}

// awaitHealed reads until the first replica leads and serves all records, and all have the same bytes and nothing else.
func (r *replicated) awaitHealed(replicas ...int32) {
	r.t.Helper()
	want := fmt.Sprintf("%v, leader %d of %v, isr %v, 1 version, %d directories", r.written, replicas[0], replicas, replicas, len(replicas))
	await(r.t, want, func() string {
		records, versions, dirs := r.read(1), make(map[string]bool), 0
		for _, id := range replicas {
			_, contents := r.segments(id)
			entries, _ := r.disks[id].ReadDir(strings.TrimSuffix(r.dir, "/0"))
			versions[string(slices.Concat(contents...))], dirs = true, dirs+len(entries)
		}
		return fmt.Sprintf("%v, %s, %d version, %d directories", records, r.state(1, "t"), len(versions), dirs)
	})
	for _, id := range replicas {
		r.must(r.brokers[id].Health())
	}
}

// startInOrder starts three brokers with some seconds between them.
func (r *replicated) startInOrder(order []int32) {
	tune := r.tune
	r.tune = func(id int32, cfg *broker.Config) {
		tune(id, cfg)
		cfg.ListenFunc = func(network, addr string) (net.Listener, error) {
			if id == order[1] && strings.HasSuffix(addr, ":9093") {
				time.Sleep(time.Second)
			}
			return r.listen(network, addr)
		}
	}
	r.start(order[:2]...)
	time.Sleep(4 * time.Second)
	r.start(order[2])
}

func TestADamagedReplicaIsCopiedAnewInEveryOrderOfStarts(t *testing.T) {
	testkit.Repetitive(t)
	damages := map[string]func(r *replicated, id int32){
		"flipped":   func(r *replicated, id int32) { r.flip(id, 5) },
		"shortened": func(r *replicated, id int32) { r.shorten(id, 5) },
		"emptied": func(r *replicated, id int32) {
			r.must(errors.Join(r.disks[id].RemoveAll(r.dir), r.disks[id].MkdirAll(r.dir, 0o700)))
		},
	}
	stops := map[string]func(r *replicated){
		"stopped": func(r *replicated) { r.stop(2); r.stop(3); r.stop(1) },
		"killed":  func(r *replicated) { r.stop(2); r.crash(1, 3) },
	}
	for damageName, damage := range damages {
		for stopName, stop := range stops {
			for _, minISR := range []string{"1", "2"} {
				for _, order := range [][]int32{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}} {
					t.Run(fmt.Sprint(damageName, "/", stopName, "/min.insync.replicas=", minISR, "/", order), func(t *testing.T) {
						withRecords(t, map[string]string{"min.insync.replicas": minISR}, all3, func(_ *testing.T, r *replicated) {
							stop(r)
							damage(r, 1)
							r.startInOrder(order)
							r.awaitHealed(all3...)
						})
					})
				}
			}
		}
	}
}

func TestALeaderThatIsDamagedWhileItRunsHandsOver(t *testing.T) {
	for name, damage := range map[string]func(*replicated, int32, int){"flipped": (*replicated).flip, "shortened": (*replicated).shorten} {
		t.Run(name+"/a consumer reads", func(t *testing.T) {
			withRecords(t, nil, all3, func(_ *testing.T, r *replicated) {
				time.Sleep(30 * time.Second)
				damage(r, 1, 5)
				r.awaitHealed(all3...)
			})
		})
		t.Run(name+"/a follower copies", func(t *testing.T) {
			withRecords(t, nil, all3, func(t *testing.T, r *replicated) {
				r.stop(3)
				r.written = append(r.written, "late"+strings.Repeat(".", 100_000)) // too long for a copy in memory
				mustProduce(r.at(1), "t", r.written[10])
				damage(r, 1, 10)
				r.start(3)
				time.Sleep(4 * time.Second) // the record is still too young to be checked when it is read
				if got := r.state(2, "t"); !strings.HasSuffix(got, "isr [1 2 3]") {
					t.Errorf("without a consumer: %s", got)
				}
				r.awaitHealed(all3...)
			})
		})
	}
}

func TestAFlippedLeaderEpochIsFoundThoughTheCRCLeavesItOut(t *testing.T) {
	withRecords(t, nil, all3, func(_ *testing.T, r *replicated) {
		r.stop(1)
		r.edit(1, 0, func(f vfs.File, _ []byte, _ int) error {
			_, err := f.WriteAt([]byte{64}, 15)
			return err
		})
		r.start(1)
		r.awaitHealed(all3...)
	})
}

func TestCompactionAndRetentionAreNotTakenForDamage(t *testing.T) {
	configs := map[string]string{"cleanup.policy": "compact,delete", "segment.ms": "1000", "retention.ms": "15000", "min.cleanable.dirty.ratio": "0"}
	inCluster(t, func(t *testing.T, s *site) {
		var log testkit.Log
		s.tune = func(_ int32, cfg *broker.Config) {
			cfg.Logger, cfg.RetentionCheckInterval = slog.New(slog.NewTextHandler(&log, nil)), 5*time.Second
		}
		s.create("t", configs, all3)
		cl := s.client()
		for round := range int32(6) {
			s.stop(round%3 + 1)
			for i := range 20 {
				s.must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: fmt.Append(nil, i%3), Value: []byte("v")}).FirstErr())
				time.Sleep(time.Second)
			}
			s.start(round%3 + 1)
			await(t, true, func() bool { return strings.HasSuffix(s.state(1, "t"), "isr [1 2 3]") })
		}
		if got := log.String(); strings.Contains(got, "damaged") || !strings.Contains(got, "msg=compacted topic=t") || !strings.Contains(got, "by retention") {
			t.Error(got)
		}
	})
}

func TestAMissingSegmentIsNotTakenForACompaction(t *testing.T) {
	withRecords(t, map[string]string{"segment.ms": "1000"}, all3, func(_ *testing.T, r *replicated) {
		for _, v := range []string{"second", "third"} {
			time.Sleep(2 * time.Second)
			mustProduce(r.at(1), "t", v)
			r.written = append(r.written, v)
		}
		r.stop(3)
		r.stop(2)
		r.stop(1)
		names, _ := r.segments(1)
		r.must(errors.Join(r.disks[1].Remove(names[1]), r.disks[3].RemoveAll(r.dir)))
		r.startInOrder([]int32{1, 3, 2})
		r.awaitHealed(all3...)
	})
}

func TestReplicasThatAreAllDamagedInDifferentBatchesRepairEachOther(t *testing.T) {
	withRecords(t, nil, all3, func(_ *testing.T, r *replicated) {
		for _, id := range all3 {
			r.stop(id)
			r.flip(id, int(2*id))
		}
		r.start(all3...)
		r.awaitHealed(all3...)
	})
}

func TestTheOnlyCopyIsKeptAndServedAroundItsDamage(t *testing.T) {
	withRecords(t, nil, []int32{1}, func(t *testing.T, r *replicated) {
		r.stop(1)
		r.flip(1, 5)
		_, before := r.segments(1)
		r.start(1)
		await(t, fmt.Sprint(r.written[:5]), func() string { return fmt.Sprint(r.read(1)) })
		time.Sleep(20 * time.Second)
		c := r.at(1)
		if code := fetch(c, "t", 5).ErrorCode; code != kerr.KafkaStorageError.Code {
			t.Errorf("at the damage: code %d", code)
		}
		if got := values(t, fetch(c, "t", 6).RecordBatches, 6); !slices.Equal(got, r.written[6:]) {
			t.Errorf("after the damage: %v", got)
		}
		if err := r.brokers[1].Health(); err == nil || !strings.Contains(err.Error(), "t-0") {
			t.Errorf("health: %v", err)
		}
		if _, after := r.segments(1); !slices.EqualFunc(before, after, bytes.Equal) {
			t.Error("the segments have changed")
		}
	})
}

func TestALogThatDoesNotOpenAndHadMoreThanTheOthersIsLeftToTheOperator(t *testing.T) {
	withRecords(t, map[string]string{"min.insync.replicas": "1"}, []int32{1, 2}, func(t *testing.T, r *replicated) {
		r.stop(2)
		r.written = append(r.written, "second to last", "very last")
		mustProduce(r.at(1), "t", r.written[10])
		mustProduce(r.at(1), "t", r.written[11])
		r.stop(1)
		r.shorten(1, 11)
		r.start(1, 2)
		r.create("other", nil, all3)
		mustProduce(r.at(1), "other", "the broker serves its other partitions")
		time.Sleep(20 * time.Second)
		if got := r.state(1, "t"); got != "leader -1 of [1 2], isr []" {
			t.Fatal(got)
		}
		_ = r.brokers[1].Close() // it names the log
		r.must(r.disks[1].Remove(r.dir + "/checkpoint"))
		r.start(1)
		r.written = r.written[:11]
		r.awaitHealed(1, 2)
	})
}

func TestAMemberStartsOnAFullDiskWithATopicThatItHasMissed(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.crash(3)
		s.create("t", nil, all3)
		s.disks[3].Limit(1)
		s.start(3)
		s.awaitState(3, "t", "leader 1 of [1 2 3], isr [1 2]")
		mustProduce(s.at(1), "t", "a")
		s.disks[3].Limit(1 << 40)
		s.awaitState(1, "t", "leader 1 of [1 2 3], isr [1 2 3]")
		s.must(s.brokers[3].Health())
	})
}

func TestACoordinatorWithADamagedLogHandsItsGroupsOver(t *testing.T) {
	withRecords(t, nil, all3, func(t *testing.T, r *replicated) {
		time.Sleep(10 * time.Second) // preferred leaders take over
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "t", At: 7, LeaderEpoch: -1, Metadata: "committed"})
		r.must(kadm.NewClient(r.client()).CommitAllOffsets(t.Context(), "g", offsets))
		coordinator := kadm.NewClient(r.client()).FindGroupCoordinators(t.Context(), "g")["g"].NodeID
		r.dir = fmt.Sprintf("/data/topics/%x/1", r.brokers[1].TopicID("__consumer_offsets"))
		r.written = []string{"committed"}
		r.stop(coordinator)
		r.flip(coordinator, 0)
		r.start(coordinator)
		time.Sleep(20 * time.Second) // and again
		fetched, err := kadm.NewClient(r.client()).FetchOffsets(t.Context(), "g")
		if o, _ := fetched.Lookup("t", 0); err != nil || o.At != 7 || o.Metadata != "committed" {
			t.Errorf("fetched %+v, %v", o, err)
		}
		if _, contents := r.segments(coordinator); !bytes.Contains(contents[0], []byte("committed")) {
			t.Error("the log is not repaired")
		}
	})
}
