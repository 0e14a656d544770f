// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/statestore"
)

// An openScene has one DB, which is closed and opened again.
type openScene struct {
	*testing.T
	backend statestore.Informed
	db      statestore.DB
}

func newOpenScene(t *testing.T, dir string) *openScene {
	s := &openScene{T: t, backend: rig.At(dir).(statestore.Informed)}
	t.Cleanup(func() { s.check(s.backend.Close()) })
	return s
}

func (s *openScene) check(err error) {
	if err != nil {
		s.Helper()
		s.Fatal(err)
	}
}

func (s *openScene) open(stores ...string) {
	s.Helper()
	if s.db != nil {
		s.check(s.db.Close())
	}
	var err error
	s.db, err = s.backend.OpenFor("task", stores)
	s.check(err)
}

func (s *openScene) base(store string) statestore.BackingStore {
	s.Helper()
	b, err := s.db.Base(store)
	s.check(err)
	return b
}

// write gives each store its name as the value of one key.
func (s *openScene) write(stores ...string) {
	s.Helper()
	for _, store := range stores {
		var w statestore.Writes
		w.Put([]byte("k"), []byte(store))
		s.check(s.base(store).Apply(&w, statestore.Header{}))
	}
}

func (s *openScene) read(stores ...string) {
	s.Helper()
	for _, store := range stores {
		if v, _, err := s.base(store).AppendGet(nil, []byte("k")); string(v) != store || err != nil {
			s.Errorf("store %s has %q, %v", store, v, err)
		}
	}
}

// files returns the paths of the DB's files whose names begin with prefix, sorted.
func (s *openScene) files(prefix string) (paths []string) {
	dir := filepath.Join(s.backend.Dir(), "task")
	all, err := os.ReadDir(dir)
	s.check(err)
	for _, f := range all {
		if strings.HasPrefix(f.Name(), prefix) {
			paths = append(paths, filepath.Join(dir, f.Name()))
		}
	}
	return paths
}

// hasOption expects a line in the newest file of options.
func (s *openScene) hasOption(line string) {
	s.Helper()
	text, err := os.ReadFile(slices.Max(s.files("OPTIONS-")))
	if s.check(err); !slices.Contains(strings.Fields(string(text)), line) {
		s.Errorf("the options lack %s", line)
	}
}

func TestStoresThatAreNamedAtTheOpenNeedNoFurtherFileOfOptions(t *testing.T) {
	s := newOpenScene(t, t.TempDir())
	s.open("a", "b", "a", "default")
	before := s.files("OPTIONS-")
	s.write("a", "b", "default")
	if after := s.files("OPTIONS-"); len(before) != 1 || !slices.Equal(before, after) {
		t.Errorf("the files of options go from %v to %v", before, after)
	}
}

func TestStoresKeepTheirRowsWhicheverAreNamedAtTheOpen(t *testing.T) {
	s := newOpenScene(t, t.TempDir())
	s.open("a")
	s.write("a", "unnamed")
	s.open("new", "unnamed")
	s.write("new")
	s.open()
	s.read("a", "unnamed", "new")
}

func TestOnlyManyTablesAreOpenedBySeveralThreads(t *testing.T) {
	s := newOpenScene(t, t.TempDir())
	var stores []string
	for i := range 32 {
		stores = append(stores, fmt.Sprint("s", i))
	}
	s.open(stores...)
	s.hasOption("max_file_opening_threads=1")
	s.write(stores...)
	s.open()
	s.hasOption("max_file_opening_threads=16")
	s.read(stores...)
}

func TestAnOpenRemovesUnfinishedLoadsInAFolderOfAnyName(t *testing.T) {
	for _, name := range []string{"plain", "state [old]", "state ["} {
		s := newOpenScene(t, filepath.Join(t.TempDir(), name))
		s.open("a")
		s.check(os.WriteFile(filepath.Join(s.backend.Dir(), "task", "load-1.tmp"), []byte("half"), 0o644))
		s.open("a")
		if left := s.files("load-"); len(left) > 0 {
			t.Errorf("left are %v", left)
		}
	}
}
