// SPDX-License-Identifier: Apache-2.0

package quorum

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/internal/sys/vfs"
)

func newDisk(t testing.TB, fsys vfs.FS) *Disk {
	t.Helper()
	d, err := OpenDisk(fsys, "/", 7)
	if err != nil {
		t.Fatal(err)
	}
	d.CompactBytes = 2000
	return d
}

// fill founds a cluster, and saves and compacts entries up to an index. It calls saved after each.
func fill(t testing.TB, d *Disk, last uint64, saved func(index uint64)) {
	t.Helper()
	err := d.Found(&meta.Image{ClusterID: "c"})
	for i := uint64(2); i <= last && err == nil; i++ {
		err = d.save(&save{Entries: []savedEntry{{Index: i, Term: 1, Data: make([]byte, 300)}}, State: &savedState{Term: 1, Commit: i - 1}})
		if saved(i); err == nil && d.wantsSnapshot() {
			err = d.compact((&savedSnapshot{Index: i - 1, Term: 1, Voters: []uint64{7}, Image: []byte("{}")}).raft())
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestNoCrashLosesAnEntryThatWasSaved(t *testing.T) {
	fsys, rng := vfs.NewCrashMem(), rand.New(rand.NewPCG(1, 2))
	var durable uint64
	fsys.OnEffect(func(n int) {
		for range 5 {
			crashed := fsys.Crash(rng)
			d := newDisk(t, crashed)
			last := d.lastIndex()
			if last < durable || d.Self.Directory != 7 {
				t.Fatalf("after effect %d: entries up to %d of %d, %+v", n, last, durable, d.Self)
			}
			if err := d.MarkClean(5, 0, 0); err != nil { // over what the crash has torn
				t.Fatal(err)
			}
			if again := newDisk(t, crashed.Crash(rng)); again.lastIndex() != last || again.Self.CleanEpoch != 5 {
				t.Fatalf("after effect %d and a second crash: entries up to %d of %d, %+v", n, again.lastIndex(), last, again.Self)
			}
		}
	})
	fill(t, newDisk(t, fsys), 20, func(index uint64) { durable = index })
}

func TestWhatIsLoadedAfterAKillSurvivesACrashOfTheMachine(t *testing.T) {
	fsys, rng := vfs.NewCrashMem(), rand.New(rand.NewPCG(1, 2))
	fsys.OnEffect(func(n int) {
		killed := fsys.Kill()
		loaded := newDisk(t, killed).lastIndex()
		for range 5 {
			if got := newDisk(t, killed.Crash(rng)).lastIndex(); got != loaded {
				t.Fatalf("killed after effect %d: entries up to %d were loaded, and after a crash up to %d", n, loaded, got)
			}
		}
	})
	fill(t, newDisk(t, fsys), 20, func(uint64) {})
}

func TestAFullDiskStillTakesSomeChanges(t *testing.T) {
	fsys := vfs.NewMem()
	d := newDisk(t, fsys)
	fill(t, d, 1, nil)
	fsys.Limit(1)
	saves := int64(0)
	for d.MarkClean(saves+1, 0, 0) == nil {
		saves++
	}
	if got := newDisk(t, fsys).Self.CleanEpoch; saves < 10 || got != saves {
		t.Errorf("%d saves, of which %d are there", saves, got)
	}
}

func fileOf(t testing.TB) []byte {
	fsys := vfs.NewMem()
	fill(t, newDisk(t, fsys), 4, func(uint64) {})
	b, err := readAll(fsys, "/"+meta.FileName)
	if err != nil {
		t.Fatal(err)
	}
	return bytes.TrimRight(b, "\x00")
}

func openBytes(t *testing.T, b []byte) (*Disk, error) {
	fsys := vfs.NewMem()
	if err := vfs.WriteFile(fsys, "/"+meta.FileName, b); err != nil {
		t.Fatal(err)
	}
	return OpenDisk(fsys, "/", 7)
}

func TestDamageBeforeTheLastLineIsRefused(t *testing.T) {
	b := fileOf(t)
	b[len(b)/2] ^= 1
	if _, err := openBytes(t, b); err == nil || !strings.Contains(err.Error(), "is damaged") {
		t.Errorf("OpenDisk: %v", err)
	}
}

// FuzzLines puts a line with a right checksum behind those of a real file.
func FuzzLines(f *testing.F) {
	b := fileOf(f)
	for line := range bytes.Lines(b[len(meta.ClusterHeader):]) {
		f.Add(line[9 : len(line)-1])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		d, err := openBytes(t, fmt.Appendf(slices.Clone(b), "%08x %s\n", crc32.Checksum(body, castagnoli), body))
		if err == nil && (!d.Member() || d.Self.Directory == 0) {
			t.Errorf("it is opened as %+v", d.Self)
		}
	})
}
