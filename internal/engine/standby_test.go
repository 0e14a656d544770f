// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
)

// reading counts the readers of changelogs and global tables that an instance opens, and their records.
type reading struct {
	kafkaio.Cluster
	readers, records *atomic.Int64
}

func (r reading) Read(p kafkaio.Partition, id [16]byte, from, end int64) kafkaio.Reader {
	r.readers.Add(1)
	return countedReader{r.Cluster.Read(p, id, from, end), r.records}
}

type countedReader struct {
	kafkaio.Reader
	records *atomic.Int64
}

func (r countedReader) Next(ctx context.Context) ([]plan.Raw, kafkaio.Position, error) {
	recs, next, err := r.Reader.Next(ctx)
	r.records.Add(int64(len(recs)))
	return recs, next, err
}

// withStandbys names an instance that can be killed by its name, and counts what it reads of changelogs.
func withStandbys(id string, read *atomic.Int64, with ...func(*engine.Config)) func(*engine.Config) {
	return func(cfg *engine.Config) {
		cfg.Link.ClientID, cfg.Standbys = id, 1
		connect := cfg.Connect
		cfg.Connect = func(lc kafkaio.Config) (kafkaio.Cluster, error) {
			k, err := connect(lc)
			return reading{Cluster: k, readers: new(atomic.Int64), records: read}, err
		}
		for _, w := range with {
			w(cfg)
		}
	}
}

// fillKeys puts a record of each of n keys into topic in.
func fillKeys(c *kafkaiotest.Cluster, n int) {
	for i := range n {
		c.Append("in", kafkaio.AnyPartition, plan.Raw{Key: fmt.Appendf(nil, "k%04d", i), Value: []byte("v"), Timestamp: int64(i)})
	}
}

// counts is what fillKeys makes of n keys after some rounds.
func counts(n int, rounds int64) map[string]int64 {
	want := map[string]int64{}
	for i := range n {
		want[fmt.Sprintf("k%04d", i)] = rounds
	}
	return want
}

// copies tells of an instance's standbys that are up to date, by task: whether each is a warm-up.
func copies(a *engine.App) map[string]bool {
	got := map[string]bool{}
	for _, s := range a.Progress().Standbys {
		if s.End >= 0 && s.Position == s.End {
			got[s.ID.String()] = s.WarmUp
		}
	}
	return got
}

func TestALostTaskGoesOnAtItsStandby(t *testing.T) {
	for _, lose := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := cluster(2)
			var read atomic.Int64
			first := app(t, c, counting(t, "n"), withStandbys("first", new(atomic.Int64)))
			second := app(t, c, counting(t, "n"), withStandbys("second", &read))
			until(t, "each runs a task", func() bool { return running(first) == 1 && running(second) == 1 })
			fillKeys(c, 1000)
			committed(t, c)
			time.Sleep(5 * time.Second)
			lost := first.Progress().Tasks[0].ID.String()
			if diff := cmp.Diff(map[string]bool{lost: false}, copies(second)); diff != "" {
				t.Fatalf("standbys that are up to date (-want +got):\n%s", diff)
			}
			before := read.Load()
			if before < 400 {
				t.Errorf("the standby has read %d records", before)
			}
			time.Sleep(500 * time.Millisecond) // it looks once a second
			fillKeys(c, 10)
			committed(t, c)
			c.KillClient("first", lose)
			until(t, "the other runs both", func() bool { return running(second) == 2 })
			if n := read.Load() - before; n > 10 {
				t.Errorf("%d records are read before the task goes on, of 10 that the standby can lack", n)
			}
			if got := copies(second); len(got) > 0 {
				t.Errorf("standbys of tasks that run here: %v", got)
			}
			fillKeys(c, 1000)
			committed(t, c)
			want := counts(1000, 2)
			for i := range 10 {
				want[fmt.Sprintf("k%04d", i)]++
			}
			if diff := cmp.Diff(want, folded(c, "app-n-changelog")); diff != "" {
				t.Errorf("counts (-want +got):\n%s", diff)
			}
			_ = closeApp(first)
			if err := closeApp(second); err != nil {
				t.Error(err)
			}
		})
	}
}

// A task with much state stays where it is while the new instance copies it.
func TestATaskMovesWhenItsWarmUpHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(2)
		var read, held atomic.Int64
		with := func(cfg *engine.Config) { cfg.Standbys, cfg.AcceptableLag = 0, 100 }
		first := app(t, c, counting(t, "n"), withStandbys("first", new(atomic.Int64), with))
		fillKeys(c, 2000)
		committed(t, c)
		held.Store(1)
		c.Fault(func(step string, p kafkaio.Partition) error {
			for step == "read" && held.Load() == 1 {
				time.Sleep(100 * time.Millisecond)
			}
			return nil
		})
		second := app(t, c, counting(t, "n"), withStandbys("second", &read, with))
		time.Sleep(20 * time.Second)
		if p := second.Progress(); running(first) != 2 || len(p.Tasks) != 0 || len(p.Standbys) != 1 || !p.Standbys[0].WarmUp {
			t.Fatalf("the first runs %d tasks, the second has %v and the copies %+v, want 2, none and a warm-up", running(first), p.Tasks, p.Standbys)
		}
		held.Store(0)
		until(t, "the task has moved", func() bool { return running(first) == 1 && running(second) == 1 })
		if at := second.Progress().Tasks[0]; at.ToRestore > 100 || read.Load() < 900 {
			t.Errorf("the task has read %d records at its start, and the instance %d in all", at.ToRestore, read.Load())
		}
		fillKeys(c, 2000)
		committed(t, c)
		if diff := cmp.Diff(counts(2000, 2), folded(c, "app-n-changelog")); diff != "" {
			t.Errorf("counts (-want +got):\n%s", diff)
		}
	})
}

func TestWithoutWarmUpsATaskMovesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(2)
		with := func(cfg *engine.Config) { cfg.Standbys, cfg.AcceptableLag, cfg.Warmups = 0, 100, engine.NoWarmups }
		first := app(t, c, counting(t, "n"), withStandbys("first", new(atomic.Int64), with))
		fillKeys(c, 2000)
		committed(t, c)
		second := app(t, c, counting(t, "n"), withStandbys("second", new(atomic.Int64), with))
		until(t, "the task has moved", func() bool { return running(first) == 1 && running(second) == 1 })
		if n := second.Progress().Tasks[0].ToRestore; n < 900 {
			t.Errorf("the task has read %d records at its start", n)
		}
	})
}

func TestStandbysAreInOtherRacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(6)
		racks := []string{"x", "x", "y"}
		var apps []*engine.App
		for i, rack := range racks {
			apps = append(apps, app(t, c, counting(t, "n"), withStandbys(fmt.Sprint(i), new(atomic.Int64), func(cfg *engine.Config) { cfg.Rack = rack })))
		}
		fillKeys(c, 100)
		time.Sleep(10 * time.Second)
		at := map[assign.TaskID]string{}
		for i, a := range apps {
			for _, task := range a.Progress().Tasks {
				at[task.ID] = racks[i]
			}
		}
		n := 0
		for i, a := range apps {
			for _, s := range a.Progress().Standbys {
				if n++; at[s.ID] == racks[i] {
					t.Errorf("%v runs in rack %s, and so is its standby", s.ID, racks[i])
				}
			}
		}
		if len(at) != 6 || n != 6 {
			t.Errorf("%d tasks and %d standbys, want 6 each", len(at), n)
		}
	})
}

// A standby is found again after the end of its instance: all of it after a close, what was flushed after a crash.
func TestAStandbyOutlivesItsInstance(t *testing.T) {
	for _, crash := range []bool{false, true} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			c, d := cluster(2), newDisk(dir)
			var read atomic.Int64
			app(t, c, counting(t, "n"), withStandbys("first", new(atomic.Int64)))
			second := app(t, c, counting(t, "n"), withStandbys("second", &read, onDisk(d)))
			time.Sleep(time.Second)
			fillKeys(c, 1000)
			time.Sleep(40 * time.Second) // BaseLagTime, and more
			if len(copies(second)) != 1 || read.Load() < 400 {
				t.Fatalf("no standby has come up to date: %+v", second.Progress().Standbys)
			}
			if crash {
				d.crash()
				c.KillClient("second", true)
			}
			_ = closeApp(second)
			time.Sleep(time.Second)
			fillKeys(c, 20)
			time.Sleep(time.Second)
			d.recover(false)
			read.Store(0)
			again := app(t, c, counting(t, "n"), withStandbys("again", &read, onDisk(d)))
			until(t, "both run a task, with a standby each", func() bool { return running(again) == 1 && len(copies(again)) == 1 })
			if n := read.Load(); n > 20 {
				t.Errorf("with crash %v: %d records are read again, want at most 20", crash, n)
			}
		})
	}
}

func TestTheSettingsOfStandbysAreChecked(t *testing.T) {
	for want, set := range map[string]func(*engine.Config){
		"Standbys is negative":      func(cfg *engine.Config) { cfg.Standbys = -1 },
		"AcceptableLag is negative": func(cfg *engine.Config) { cfg.AcceptableLag = -1 },
		"Warmups is -2":             func(cfg *engine.Config) { cfg.Warmups = -2 },
		`the rack "a\nb"`:           func(cfg *engine.Config) { cfg.Rack = "a\nb" },
	} {
		cfg := engine.Config{Connect: cluster(1).Connect}
		set(&cfg)
		if _, err := engine.Start(t.Context(), counting(t, "n"), cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Start: %v, want an error with %s", err, want)
		}
	}
}

// A broker that was not in sync becomes the leader of a changelog, which loses its last records and gets others.
func TestAStandbyIsRebuiltWhenItsChangelogWasCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := cluster(2), newDisk("")
		first := app(t, c, counting(t, "n"), withStandbys("first", new(atomic.Int64)))
		second := app(t, c, counting(t, "n"), withStandbys("second", new(atomic.Int64), onDisk(d)))
		until(t, "each runs a task", func() bool { return running(first) == 1 && running(second) == 1 })
		fillKeys(c, 1000)
		time.Sleep(5 * time.Second)
		log := kafkaio.Partition{Topic: "app-n-changelog", Num: first.Progress().Tasks[0].ID.Partition}
		end := c.Records(log)[len(c.Records(log))-1].Offset + 1
		c.Truncate(log, end-100)
		fillKeys(c, 1000)
		time.Sleep(5 * time.Second)
		if len(copies(second)) != 1 || len(d.causes) != 1 || !strings.Contains(d.causes[0], "the changelog was truncated") {
			t.Errorf("standbys %+v, set aside for %q, want one that was rebuilt", second.Progress().Standbys, d.causes)
		}
	})
}

// The leader gives an instance that comes back those tasks and standbys first whose states lie in its folder.
func TestAnInstanceSaysWhichStatesItHasFound(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"in-1", "in-x", "in-0.aside", "other"} {
		if err := os.MkdirAll(filepath.Join(dir, "cluster-1", "app", name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		c := cluster(2)
		var said []assign.Copy
		a := app(t, c, counting(t, "n"), onDisk(newDisk(dir)), func(cfg *engine.Config) {
			connect := cfg.Connect
			cfg.Connect = func(lc kafkaio.Config) (kafkaio.Cluster, error) {
				k, err := connect(lc)
				return firstWords{k, &said}, err
			}
		})
		until(t, "the tasks run", func() bool { return running(a) == 2 })
		want := []assign.Copy{{Task: assign.TaskID{Sub: "in", Partition: 1}, Role: assign.Dormant, Position: -1}}
		if diff := cmp.Diff(want, said); diff != "" {
			t.Errorf("copies that it has at its first join (-want +got):\n%s", diff)
		}
	})
}

// firstWords keeps the copies that an instance tells of at its first join.
type firstWords struct {
	kafkaio.Cluster
	copies *[]assign.Copy
}

func (f firstWords) Join(cfg kafkaio.MemberConfig) (kafkaio.Member, error) {
	ask, first := cfg.Balancing.Data, true
	cfg.Balancing.Data = func() assign.Data {
		d := ask()
		if first {
			*f.copies, first = d.Copies, false
		}
		return d
	}
	return f.Cluster.Join(cfg)
}
