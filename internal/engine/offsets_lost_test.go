// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/agg"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// Brokers delete the offsets of a group that had no members for a week.
func TestStateIsNotCountedOnTopOfItselfWhenOffsetsAreLost(t *testing.T) {
	for name, folder := range map[string]func(d *disk) *disk{
		"the folder is there":  func(d *disk) *disk { return d },
		"changelogs are alone": func(*disk) *disk { return newDisk("") },
	} {
		t.Run(name, func(t *testing.T) {
			c, d, want := cluster(2), newDisk(""), map[string]int64{}
			for round := range 4 {
				var log logBuffer
				for key, n := range fill(c, 20*round) { // the first has nothing to count
					want[key] += n
				}
				a := app(t, c, counting(t, "n", "m"), log.into, func(cfg *engine.Config) { cfg.Stores = d })
				until(t, "the app runs", func() bool { return a.State() == engine.Running })
				committed(t, c)
				if err := closeApp(a); err != nil {
					t.Fatal(err)
				}
				for _, store := range []string{"n", "m"} {
					if diff := cmp.Diff(want, folded(c, "app-"+store+"-changelog")); diff != "" {
						t.Fatalf("round %d, counts (-want +got):\n%s", round, diff)
					}
				}
				if told := log.count("committed offsets of the group are lost"); (told == 1) != (round > 1) {
					t.Errorf("round %d: the log tells %d times of lost offsets", round, told)
				}
				c.Forget("app")
				d = folder(d)
			}
		})
	}
}

// What a program that keeps no positions has left can be told from a new application, not where it stands.
func TestStateWithoutOffsetsAndPositionsIsRefused(t *testing.T) {
	c := cluster(1)
	c.Create("app-n-changelog", 1, nil)
	c.Append("app-n-changelog", 0, plan.Raw{Key: []byte("k0"), Value: appendInt64(2)})
	fill(c, 10)
	a := app(t, c, counting(t, "n"), func(cfg *engine.Config) { cfg.OnFailure = engine.RestartTasks })
	<-a.Done()
	if err := a.Err(); !errors.Is(err, engine.ErrOffsetsLost) || !strings.Contains(err.Error(), "millrace app reset app") {
		t.Errorf("ended with %v, want %v and what to do", err, engine.ErrOffsetsLost)
	}
	c.Commit("app", map[kafkaio.Partition]int64{{Topic: "in"}: 5}) // as the error says
	app(t, c, counting(t, "n"))
	committed(t, c)
	if got := folded(c, "app-n-changelog")["k0"]; got != 2 {
		t.Errorf("k0 is %d, want 2", got)
	}
}

func TestStateOfATaskWhoseInputNeverHadARecordNeedsNoOffsets(t *testing.T) {
	c := cluster(1)
	c.Create("app-n-changelog", 1, nil)
	c.Append("app-n-changelog", 0, plan.Raw{Key: []byte("k0"), Value: appendInt64(2)}) // as a timer does
	a := app(t, c, counting(t, "n"))
	until(t, "the app runs or ends", func() bool { return a.State() == engine.Running || a.Err() != nil })
	if err := a.Err(); err != nil {
		t.Fatal(err)
	}
	fill(c, 1)
	committed(t, c)
	if got := folded(c, "app-n-changelog")["k0"]; got != 3 {
		t.Errorf("k0 is %d, want 3", got)
	}
}

// collected gathers letters, in order.
func collected() agg.Aggregator[string, string] {
	return agg.Of(func() string { return "" }, func(a, v string) string {
		all := []byte(a + v)
		slices.Sort(all)
		return string(all)
	})
}

func TestAnInputThatIsNewToItsTaskBeginsWhereItsSourceSays(t *testing.T) {
	run := func(t *testing.T, again func(create, forget func(name string))) string {
		c := cluster(1)
		c.Create("more", 1, nil)
		put := func(name, value string) { c.Append(name, 0, plan.Raw{Key: []byte("k"), Value: []byte(value)}) }
		for range 2 {
			put("in", "a")
			put("more", "b")
			p := defined(t, func(top *processor.Topology) {
				in := kstream.From(top, plain("in")).Merge(kstream.From(top, plain("more")))
				in.GroupByKey().Aggregate("all", collected()).To(plain("out"))
			})
			a := app(t, c, p)
			committed(t, c)
			until(t, "all of the other topic is committed", func() bool {
				p := kafkaio.Partition{Topic: "more"}
				return c.Committed("app", p) == int64(len(c.Records(p)))
			})
			if err := closeApp(a); err != nil {
				t.Fatal(err)
			}
			again(
				func(name string) { c.Delete(name); c.Create(name, 1, nil); put(name, "c") },
				func(name string) { c.Forget("app", kafkaio.Partition{Topic: name}) },
			)
			again = func(func(string), func(string)) {}
		}
		got := strings.Fields(valuesOf(c, kafkaio.Partition{Topic: "out"}))
		return got[len(got)-1]
	}
	for name, tt := range map[string]struct {
		again func(create, forget func(name string))
		want  string
	}{
		"nothing happens":                    {func(_, _ func(string)) {}, "aabb"},
		"the offset of one is lost":          {func(_, forget func(string)) { forget("more") }, "aabb"},
		"another topic has one of the names": {func(create, _ func(string)) { create("more") }, "aabbc"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := run(t, tt.again); got != tt.want {
				t.Errorf("the last result is %s, want %s", got, tt.want)
			}
		})
	}
}

// A process that ends in the middle of a commit leaves some changelogs of a task ahead of others. The
// commit is repeated then, as after any crash, and no other one.
func TestACommitThatWasCutOffIsRepeatedWhenOffsetsAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		p := counting(t, "n", "m")
		with := func(cfg *engine.Config) { cfg.Stores, cfg.Guarantee = statestore.Memory(), engine.AtLeastOnce }
		want := fill(c, 100)
		a := app(t, c, p, with)
		time.Sleep(time.Second)
		c.Fault(func(step string, p kafkaio.Partition) error {
			if step == "append" && p.Topic == "app-m-changelog" {
				c.Kill(false)
				return errDown
			}
			return nil
		})
		for key, n := range fill(c, 10) {
			want[key] += n
		}
		time.Sleep(time.Second)
		_ = closeApp(a) // its process has ended
		c.Fault(nil)
		c.Forget("app")
		b := app(t, c, p, with)
		time.Sleep(time.Second)
		if err := closeApp(b); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, folded(c, "app-m-changelog")); diff != "" {
			t.Errorf("the store that was behind (-want +got):\n%s", diff)
		}
		for key := range want { // at least once
			want[key]++
		}
		if diff := cmp.Diff(want, folded(c, "app-n-changelog")); diff != "" {
			t.Errorf("the store that was ahead (-want +got):\n%s", diff)
		}
	})
}

func TestTheHeaderOfACommitHasItsFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		a := app(t, c, counting(t, "n"))
		c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: 7})
		time.Sleep(time.Second)
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
		log := c.Records(kafkaio.Partition{Topic: "app-n-changelog"})
		h := log[len(log)-1].Headers[0]
		got := fmt.Sprintf("%s %x", h.Key, h.Value)
		want := "millrace.inputs 01" + "000000dc6acfac01" + "0001" + "af63e34c8601f871" + // number; one store
			"0001" + "0002696e" + "302d696e000000000000000000000000" + "0000000000000001" + "00000000" + // in, its id, offset, epoch
			"0048" + hex.EncodeToString([]byte("TXIBAAAAAAAAAAcAAAAAAAAABwACZbhYjvC7KHHmMVRmDv2BBrBSlNpuflD/AAAA3GrPrAE=")) +
			"0001" + "0002696e" + "302d696e000000000000000000000000" + "0000000000000000" + "ffffffff" + // before
			"001c" + hex.EncodeToString([]byte("TXIBgAAAAAAAAACAAAAAAAAAAAAA"))
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	})
}

// A release that cannot read the metadata of an ordered input must still see that it cannot read slices.
func TestTheHeaderOfACommitNamesSlicesInMetadataOfVersion1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		a := app(t, c, defined(t, func(top *processor.Topology) {
			kstream.From(top, plain("in")).GroupBy("by-value", func(_, v string) string { return v }).
				Windowed(window.Hopping(time.Minute, time.Second)).Emit(window.OnClose).Count("n")
		}))
		c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("v"), Timestamp: 70_000})
		time.Sleep(10 * time.Second) // virtual time, for a commit on each side of the repartition topic
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
		log := c.Records(kafkaio.Partition{Topic: "app-n-changelog"})
		h, _ := taskstore.CommitHeaderIn(log[len(log)-1].Headers)
		const version1 = "TXIB" // in base64
		if f, _ := task.CommittedForm(h.Formats, "n"); f.Upgrades != 1 || !strings.HasPrefix(h.Formats, version1) || len(h.Inputs) != 1 {
			t.Errorf("the format %+v in the header %+v", f, h)
		}
	})
}

// Markers of transactions, aborted records and compaction leave offsets without a record at a log's end.
func TestNothingLagsBehindOffsetsWithoutRecords(t *testing.T) {
	for name, stores := range map[string][]string{"with a store": {"n"}, "without one": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, in := cluster(1), kafkaio.Partition{Topic: "in"}
				p := defined(t, func(top *processor.Topology) { kstream.From(top, plain("in")).To(plain("out")) })
				if stores != nil {
					p = counting(t, stores...)
				}
				c.Skip(in, 5)
				a := app(t, c, p)
				for end := int64(5); end < 50; end += 17 {
					time.Sleep(5 * time.Second)
					got := a.Progress()
					if got.Lag() != 0 || c.Committed("app", in) != end {
						t.Errorf("the end is %d: lag %d, committed %d", end, got.Lag(), c.Committed("app", in))
					}
					c.Away(true) // so that one fetch finds both
					fill(c, 10)
					c.Skip(in, 7)
					c.Away(false)
				}
				if err := closeApp(a); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}
