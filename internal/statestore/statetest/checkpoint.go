// SPDX-License-Identifier: Apache-2.0

package statetest

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/statestore"
)

// checkpoint takes checkpoints of two stores while they are written. Each copy must open, and must have at least the
// writes that were applied before the call. A table file must have the same contents in all copies.
func checkpoint(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	names := []string{"one", "two"}
	var applied [2]atomic.Int64
	var bases []statestore.BackingStore
	for _, name := range names {
		bases = append(bases, k.base(t, name))
	}
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() { done <- writeUntil(stop, bases, &applied) }()
	tables := map[string][sha256.Size]byte{}
	for round := range 6 {
		for applied[1].Load() < int64(round*300+1) && len(done) == 0 {
			runtime.Gosched() // let the writer make progress
		}
		least := [2]int64{applied[0].Load(), applied[1].Load()}
		dir := t.TempDir()
		to := filepath.Join(dir, path)
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := bases[round%2].Checkpoint(to); err != nil {
			t.Fatal(err)
		}
		sameTables(t, to, tables)
		if kind, err := os.ReadFile(filepath.Join(to, "BACKEND")); err != nil || string(kind) != k.backend.String()+"\n" {
			t.Errorf("the copy is marked as of %q, %v", kind, err)
		}
		c := r.open(t, dir)
		for i, name := range names {
			b := c.base(t, name)
			h, _, err := b.Header()
			if err != nil || h.Position < least[i] {
				t.Errorf("copy %d of %s is at %d, %v; %d was applied before", round, name, h.Position, err, least[i])
			}
			if diff := cmp.Diff(contentsAt(h.Position), contents(t, b)); diff != "" {
				t.Errorf("copy %d of %s at %d (-want +got):\n%.1000s", round, name, h.Position, diff)
			}
		}
		c.close(t)
	}
	close(stop)
	if err := <-done; err != nil {
		t.Error(err)
	}
	k.close(t)
}

// writeUntil writes to the stores in turn until stop is closed, and flushes them periodically. See contentsAt for the
// data.
func writeUntil(stop <-chan struct{}, bases []statestore.BackingStore, applied *[2]atomic.Int64) error {
	for p := int64(1); ; p++ {
		select {
		case <-stop:
			return nil
		default:
		}
		for i, b := range bases {
			var w statestore.Writes
			w.Put([]byte(fmt.Sprint(p%spread)), []byte(value(p)))
			if err := b.Apply(&w, header(p)); err != nil {
				return err
			}
			applied[i].Store(p)
			if p%int64(100+50*i) == 0 {
				if err := b.Flush(); err != nil {
					return err
				}
			}
		}
	}
}

// sameTables checks that each table file in dir has the same contents as earlier files of that name.
func sameTables(t *testing.T, dir string, seen map[string][sha256.Size]byte) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("the copy has no tables: %v", err)
	}
	for _, table := range tables {
		text, err := os.ReadFile(table)
		if err != nil {
			t.Fatal(err)
		}
		name, sum := filepath.Base(table), sha256.Sum256(text)
		if before, ok := seen[name]; ok && before != sum {
			t.Errorf("%s has changed between two copies", name)
		}
		seen[name] = sum
	}
}
