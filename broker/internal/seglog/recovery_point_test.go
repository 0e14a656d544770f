// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

func appendValues(l *Log, sizes ...int) error {
	for _, size := range sizes {
		record := Record{Key: fmt.Append(nil, l.LogEndOffset()), Value: make([]byte, size)} // no compaction removes it
		if _, err := l.Append(BuildBatch([]Record{record}), 0, time.Now()); err != nil {
			return err
		}
	}
	return nil
}

// With thousands of partitions, syncs are most of the time of a start and a stop.
func TestOpenAndCloseSyncOnlyWhatHasChanged(t *testing.T) {
	var synced []string
	disk := vfs.Faults(vfs.NewMem(), func(op vfs.Op) error {
		if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
			synced = append(synced, strings.TrimLeft(strings.TrimSuffix(filepath.Base(op.Path), tempSuffix), "0123456789."))
		}
		return nil
	})
	want := func(when, names string) {
		t.Helper()
		if got := strings.Join(synced, " "); got != names {
			t.Errorf("%s: synced %q, want %q", when, got, names)
		}
	}
	for _, life := range []struct {
		after, opening string
		point          int64
		appends        []int
		torn           bool
		closes         bool
		closing        string
	}{
		{after: "nothing", opening: "topic checkpoint folder"},
		{after: "an empty life", opening: "folder", appends: []int{1}},
		{after: "the first batch", opening: "log folder " + epochsName + " folder", appends: []int{shortTail / 2}},
		{after: "a short tail", opening: "log folder", appends: []int{shortTail / 2}},
		{after: "two short tails", opening: "log folder checkpoint folder", point: 3},
		{after: "an idle life", opening: "folder", point: 3, closes: true, closing: "snapshot checkpoint folder"},
		{after: "a stop that only lacked a snapshot", point: 3, torn: true},
		{after: "a torn write", opening: "log folder", point: 3, appends: []int{1}, closes: true, closing: "log snapshot checkpoint folder"},
		{after: "a clean stop", point: 4, closes: true},
		{after: "an idle life and a clean stop", point: 4},
	} {
		synced = nil
		l, err := Open(Config{FS: disk, Dir: "/topic/folder", Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		want("after "+life.after, life.opening)
		if _, point, err := l.readCheckpoint(nil); err != nil || point != life.point {
			t.Errorf("after %s: recovery point %d (%v), want %d", life.after, point, err, life.point)
		}
		synced, err = nil, appendValues(l, life.appends...)
		if life.closes {
			err = errors.Join(err, l.Close())
			want("the stop after "+life.after, life.closing)
		}
		if l.abandon(); life.torn {
			f, _ := disk.OpenFile(fileName(l.cfg.Dir, 0, logSuffix), os.O_RDWR, 0)
			_, err = f.WriteAt([]byte("torn"), l.Size())
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Only segments below the recovery point are compacted.
func TestARecoveryMovesItsPointPastAllSealedSegments(t *testing.T) {
	mem := vfs.NewMem()
	cfg := Config{FS: mem, Dir: "/log", SegmentBytes: 1000, Logger: slog.New(slog.DiscardHandler)}
	cfg.FS = vfs.Faults(mem, func(op vfs.Op) error {
		if op.Kind == vfs.OpCreate && strings.Contains(op.Path, snapshotSuffix) {
			return errors.New("the segment is not settled")
		}
		return nil
	})
	for _, want := range []int64{0, 3} {
		l, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if got := l.recovery.Load(); got != want {
			t.Errorf("the recovery point is %d, want %d", got, want)
		}
		if err := appendValues(l, 600, 600, 600); err != nil {
			t.Error(err)
		}
		l.abandon()
	}
}

// liveAndStop does all that changes a log's files. It ends at the first error.
func liveAndStop(cfg Config) error {
	l, err := Open(cfg)
	for _, step := range []func(){
		func() { err = appendValues(l, 300, 300, 300, 300, 300) },
		func() { l.wg.Wait(); _, err = l.DeleteRecords(3) }, // once the sealed segments are settled
		func() { l, err = l.Truncate(4) },
		func() { err = errors.Join(appendValues(l, 300), l.Close()) },
		func() { l, err = Open(cfg) },
		func() { err = errors.Join(appendValues(l, 300, 300, 300, 300), l.Close()) },
		func() { cfg.SegmentBytes *= 10; l, err = Open(cfg) },
		func() { _, err = (&Cleaner{}).Compact(context.Background(), l, Compaction{Limit: 20}, time.Now()) },
		func() { l, err = l.Reset(20) },
		func() { err = errors.Join(appendValues(l, 300), l.Close()) },
	} {
		if err == nil {
			step()
		}
	}
	return err
}

// What a killed process has written may be in the page cache only. Once it is read again, it must not get lost.
func TestWhatARecoveryFindsAfterAKillSurvivesACrashOfTheMachine(t *testing.T) {
	testkit.Sequential(t)
	disk, rng := vfs.NewCrashMem(), rand.New(rand.NewPCG(1, 2))
	cfg := Config{FS: disk, Dir: "/log", SegmentBytes: 1000, Logger: slog.New(slog.DiscardHandler)}
	var mu sync.Mutex
	var kills []*vfs.CrashMem
	disk.OnEffect(func(int) {
		mu.Lock()
		defer mu.Unlock()
		kills = append(kills, disk.Kill())
	})
	if err := liveAndStop(cfg); err != nil {
		t.Fatal(err)
	}
	for n, killed := range kills {
		look := func(disk vfs.FS) string {
			cfg.FS = disk
			l, err := Open(cfg)
			if err != nil {
				t.Fatalf("killed after effect %d: %v", n+1, err)
			}
			defer l.abandon()
			for at := l.LogStartOffset(); at < l.LogEndOffset(); at++ {
				if r, err := l.Read(at, 1, at+1, true); err != nil || len(r.Data) == 0 {
					t.Fatalf("killed after effect %d: offset %d is lost: %v", n+1, at, err)
				}
			}
			return fmt.Sprintf("offsets %d to %d", l.LogStartOffset(), l.LogEndOffset())
		}
		found := look(vfs.Faults(killed, func(op vfs.Op) error {
			for i := 0; i < 24 && op.Kind == vfs.OpSyncDir; i++ {
				look(killed.Crash(rng)) // in the middle of the recovery
			}
			return nil
		}))
		for range 20 {
			if got := look(killed.Crash(rng)); got != found {
				t.Fatalf("killed after effect %d, the log had %s, and after a crash %s", n+1, found, got)
			}
		}
	}
}
