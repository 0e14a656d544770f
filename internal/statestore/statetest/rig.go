// SPDX-License-Identifier: Apache-2.0

// Package statetest is the conformance suite for storage backends. It tests backing stores, and each kind of store on
// top of them. Every backend runs the whole suite.
package statetest

import (
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/testkit"
)

// A Rig describes the backend under test. The function At creates the backend, with dir as its root directory.
type Rig struct {
	At      func(dir string) statestore.Backend
	Durable bool // flushed data survives Close and a crash
}

// runs returns how often a randomized test is repeated. On disk it runs once, because simulating a crash is slow.
func (r Rig) runs() int {
	if r.Durable {
		return 1
	}
	return testkit.Size(1, 4, 4)
}

// steps returns the operations per run: n in memory, fewer on disk and in short mode.
func (r Rig) steps(n int) int {
	n = testkit.Size(n/4, n, n)
	if r.Durable {
		return n / 2
	}
	return n
}

const path = "cluster/app/0_0"

// A task is an open DB with its own backend.
type task struct {
	backend statestore.Backend
	db      statestore.DB
	dir     string
}

func (r Rig) open(t testing.TB, dir string) task {
	t.Helper()
	b := r.At(dir)
	db, err := b.Open(path)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	return task{b, db, dir}
}

func (k task) base(t testing.TB, name string) statestore.BackingStore {
	t.Helper()
	b, err := k.db.Base(name)
	if err != nil {
		t.Fatalf("base %s: %v", name, err)
	}
	return b
}

func (k task) close(t testing.TB) {
	t.Helper()
	if err := errors.Join(k.db.Close(), k.backend.Close()); err != nil {
		t.Fatalf("close: %v", err)
	}
}

// crash returns a task opened on the files that a kill -9 would leave at this moment. It closes k.
func (r Rig) crash(t *testing.T, k task) task {
	t.Helper()
	dir := t.TempDir()
	if r.Durable {
		snapshotFiles(t, filepath.Join(k.dir, path), filepath.Join(dir, path))
	}
	k.close(t)
	return r.open(t, dir)
}

// snapshotFiles copies the files of an open DB consistently. It starts over if the DB's background work adds or removes
// a file during the copy.
func snapshotFiles(t *testing.T, from, to string) {
	t.Helper()
	for range 100 {
		if err := os.RemoveAll(to); err != nil {
			t.Fatal(err)
		}
		err := trySnapshot(from, to)
		if err == nil {
			return
		}
		if !errors.Is(err, errChanged) && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
	}
	t.Fatal("the directory kept changing")
}

var errChanged = errors.New("directory changed")

func trySnapshot(from, to string) error {
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	names, err := list(from)
	if err != nil {
		return err
	}
	// Copy the manifests first. If the DB then deletes a file that they name, the copy fails and is retried.
	slices.SortStableFunc(names, func(a, b string) int { return rank(a) - rank(b) })
	for _, name := range names {
		if err := copyFile(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	slices.Sort(names)
	if again, err := list(from); err != nil || !slices.Equal(names, again) {
		return errors.Join(err, errChanged)
	}
	return nil
}

func rank(name string) int {
	switch {
	case name == "CURRENT", len(name) > 6 && name[:6] == "marker":
		return 0
	case len(name) > 8 && name[:8] == "MANIFEST":
		return 1
	default:
		return 2
	}
}

func list(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	var names []string
	for _, e := range entries {
		if e.Type().IsRegular() && e.Name() != "LOCK" {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	return names, err
}

func copyFile(from, to string) (err error) {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.Create(to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dst.Close()) }()
	_, err = io.Copy(dst, src)
	return err
}

// randomKey returns a short key, possibly empty. Keys often collide, are often prefixes of each other, and contain the
// lowest and highest byte values.
func randomKey(r *rand.Rand) string {
	b := make([]byte, r.IntN(4))
	for i := range b {
		b[i] = []byte{0, 1, 'a', 'b', 0xfe, 0xff}[r.IntN(6)]
	}
	return string(b)
}

func header(position int64) statestore.Header {
	return statestore.Header{
		Cluster: "cluster", ChangelogID: [16]byte{1, 2}, Changelog: "app-s-changelog", Partition: 3,
		Position: position, LeaderEpoch: statestore.NoEpoch, AppliedAt: 1000 + position,
		Kind: "keyvalue", Serdes: "string,string", Format: statestore.Format,
	}
}
