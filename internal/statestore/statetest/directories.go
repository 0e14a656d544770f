// SPDX-License-Identifier: Apache-2.0

package statetest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
)

func setAside(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	put(t, k.base(t, "s"), "a", "1", 7)
	if err := k.backend.SetAside(path, "too soon"); !errors.Is(err, statestore.ErrLocked) {
		t.Errorf("set aside while open: %v, want ErrLocked", err)
	}
	for _, cause := range []string{"first", "second"} {
		if err := k.db.Close(); err != nil {
			t.Fatal(err)
		}
		if err := k.backend.SetAside(path, cause); err != nil {
			t.Fatal(err)
		}
		db, err := k.backend.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		k.db = db
		if _, ok, err := k.base(t, "s").Header(); ok || err != nil {
			t.Errorf("after %s there is a header, %v; want a new backing store", cause, err)
		}
	}
	k.close(t)
	aside := filepath.Join(k.dir, path) + ".aside"
	if got, err := os.ReadFile(filepath.Join(aside, "CAUSE")); string(got) != "second\n" {
		t.Errorf("cause = %q, %v", got, err)
	}
	if names, _ := filepath.Glob(aside + "*"); len(names) != 1 {
		t.Errorf("kept %v, want one", names)
	}
	other := r.At(t.TempDir())
	if err := other.SetAside(path, "nothing there"); err != nil {
		t.Errorf("set nothing aside: %v", err)
	}
	for _, bad := range []string{"../x", "/x", ".", ""} {
		if err := other.SetAside(bad, ""); err == nil {
			t.Errorf("path %q was accepted", bad)
		}
	}
	if err := other.Close(); err != nil {
		t.Error(err)
	}
}

func secondRoot(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	second := r.At(k.dir)
	if _, err := second.Open("cluster/app/0_1"); !errors.Is(err, statestore.ErrLocked) {
		t.Errorf("second backend: %v, want ErrLocked", err)
	}
	k.close(t)
	db, err := second.Open(path)
	if err != nil {
		t.Fatalf("after the first was closed: %v", err)
	}
	if err := errors.Join(db.Close(), second.Close()); err != nil {
		t.Error(err)
	}
}

func foreign(t *testing.T, r Rig) {
	dir := t.TempDir()
	full := filepath.Join(dir, path)
	if err := os.MkdirAll(full, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(full, "BACKEND"), []byte("other\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	b := r.At(dir)
	defer b.Close()
	if _, err := b.Open(path); !errors.Is(err, statestore.ErrUnusable) {
		t.Errorf("open: %v, want ErrUnusable", err)
	}
	checkRecovery(t, b)
}

// checkRecovery checks that a new DB can be opened after the old one is set aside.
func checkRecovery(t *testing.T, b statestore.Backend) {
	t.Helper()
	if err := b.SetAside(path, "test"); err != nil {
		t.Fatal(err)
	}
	db, err := b.Open(path)
	if err != nil {
		t.Fatalf("open after setting aside: %v", err)
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}

// damaged checks that corrupt or missing files cause ErrUnusable.
func damaged(t *testing.T, r Rig) {
	t.Run("a changed byte", func(t *testing.T) { corruptBlock(t, r) })
	for _, c := range []struct{ name, pattern string }{
		{"no table", "*.sst"}, {"no manifest", "MANIFEST*"},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := r.open(t, t.TempDir())
			b := k.base(t, "s")
			put(t, b, "a", strings.Repeat("x", 5000), 1)
			if err := b.Flush(); err != nil {
				t.Fatal(err)
			}
			k.close(t)
			names, err := filepath.Glob(filepath.Join(k.dir, path, c.pattern))
			if err != nil || len(names) == 0 {
				t.Fatalf("no %s: %v", c.pattern, err)
			}
			for _, name := range names {
				if err := os.Remove(name); err != nil {
					t.Fatal(err)
				}
			}
			backend := r.At(k.dir)
			defer backend.Close()
			if err := firstError(backend); !errors.Is(err, statestore.ErrUnusable) {
				t.Errorf("got %v, want ErrUnusable", err)
			}
			checkRecovery(t, backend)
		})
	}
}

// corruptBlock checks that a block with a bad checksum causes an error, and does not look like absent keys.
func corruptBlock(t *testing.T, r Rig) {
	k := r.open(t, t.TempDir())
	if err := k.base(t, "s").Load(bulk("1"), header(1)); err != nil {
		t.Fatal(err)
	}
	k.close(t)
	names, _ := filepath.Glob(filepath.Join(k.dir, path, "*.sst")) // the pattern is valid
	for _, name := range names {
		data, err := os.ReadFile(name)
		if len(data) > 8<<10 {
			data[len(data)/4]++
		}
		if err := errors.Join(err, os.WriteFile(name, data, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	k = r.open(t, k.dir)
	defer k.close(t)
	var keys [][]byte
	for c := range bulk("1").All() {
		keys = append(keys, c.Key)
	}
	err := k.base(t, "s").MultiGet(keys, func(i int, _ []byte, ok bool) {
		if !ok {
			t.Errorf("%s is missing", keys[i])
		}
	})
	if !errors.Is(err, statestore.ErrUnusable) {
		t.Errorf("got %v, want ErrUnusable", err)
	}
}

// firstError opens a backing store, reads a key, and returns the first error.
func firstError(b statestore.Backend) error {
	db, err := b.Open(path)
	if err != nil {
		return err
	}
	defer db.Close()
	base, err := db.Base("s")
	if err != nil {
		return err
	}
	_, _, err = base.AppendGet(nil, []byte("a"))
	return err
}
