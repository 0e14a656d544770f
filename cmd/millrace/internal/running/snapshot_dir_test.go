// SPDX-License-Identifier: Apache-2.0

package running

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// saveTask writes a task whose files hold their names and ids.
func saveTask(t *testing.T, f *snapshotDir, task string, files ...stateFile) (fetched []string) {
	t.Helper()
	for i := range files {
		files[i].Size = int64(len(files[i].Name + files[i].ID))
	}
	_, err := f.save(task, &taskFiles{"cluster/shop/" + task, files}, time.Now(), func(s stateFile, w io.Writer) error {
		fetched = append(fetched, s.Name)
		_, err := io.WriteString(w, s.Name+s.ID)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return fetched
}

func openFolder(t *testing.T, dir string) *snapshotDir {
	t.Helper()
	f, err := openSnapshotDir(dir, "shop")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// contentOf reads the files of a snapshot, but for SNAPSHOT and LOCK.
func contentOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == savedFile || d.Name() == "LOCK" {
			return err
		}
		text, err := os.ReadFile(path)
		name, _ := filepath.Rel(dir, path)
		all[filepath.ToSlash(name)] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestOnlyNewFilesAreFetched(t *testing.T) {
	dir := t.TempDir()
	f := openFolder(t, dir)
	saveTask(t, f, "a-0", stateFile{Name: "1.sst", ID: "x"}, stateFile{Name: "2.sst", ID: "x"}, stateFile{Name: "CURRENT"})
	saveTask(t, f, "a-1", stateFile{Name: "1.sst", ID: "y"})
	if err := errors.Join(f.finish(nil), f.close()); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(filepath.Join(dir, "state")); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o700 {
		t.Errorf("others can read the snapshot: %v", err)
	}
	f = openFolder(t, dir)
	// 1.sst is another one of the same size, as of an instance that has built the task anew.
	fetched := saveTask(t, f, "a-0", stateFile{Name: "1.sst", ID: "z"}, stateFile{Name: "2.sst", ID: "x"}, stateFile{Name: "CURRENT"})
	if diff := cmp.Diff([]string{"1.sst", "CURRENT"}, fetched); diff != "" {
		t.Errorf("fetched (-want +got):\n%s", diff)
	}
	if err := errors.Join(f.finish([]string{"a-1", "a-2"}), f.close()); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"state/cluster/shop/a-0/1.sst": "1.sstz", "state/cluster/shop/a-0/2.sst": "2.sstx", "state/cluster/shop/a-0/CURRENT": "CURRENT",
		"state/cluster/shop/a-1/1.sst": "1.ssty", // which could not be copied again
	}
	if diff := cmp.Diff(want, contentOf(t, dir)); diff != "" {
		t.Errorf("the folder (-want +got):\n%s", diff)
	}
}

// A full disk, and a command that is killed at any step of the exchange, leave the snapshot before or the new one.
func TestAnInterruptedSnapshotLeavesOneThatIsWhole(t *testing.T) {
	dir := t.TempDir()
	f := openFolder(t, dir)
	saveTask(t, f, "a-0", stateFile{Name: "1.sst", ID: "x"})
	if err := errors.Join(f.finish(nil), f.close()); err != nil {
		t.Fatal(err)
	}
	want := contentOf(t, dir)

	f = openFolder(t, dir)
	_, err := f.save("a-0", &taskFiles{"cluster/shop/a-0", []stateFile{{"2.sst", 4, "x"}}}, time.Now(), func(stateFile, io.Writer) error {
		return &diskError{dir, syscall.ENOSPC}
	})
	if _, ok := errors.AsType[*diskError](err); !ok || !strings.Contains(err.Error(), "is full") {
		t.Errorf("got %v, want a full disk", err)
	}
	if err := f.close(); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, contentOf(t, dir)); diff != "" {
		t.Errorf("after a full disk (-want +got):\n%s", diff)
	}

	whole := filepath.Join(dir, "state", "cluster", "shop")
	for _, left := range []string{newMark, beforeMark} {
		if err := os.CopyFS(whole+left, os.DirFS(whole)); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // the second time without the folder itself, as between two renames
		if err := openFolder(t, dir).close(); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, contentOf(t, dir)); diff != "" {
			t.Errorf("after a kill (-want +got):\n%s", diff)
		}
		if err := os.Rename(whole, whole+beforeMark); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFoldersWithSomethingElseAreRefused(t *testing.T) {
	for _, c := range []struct{ file, want string }{
		{"notes.txt", "something else"},
		{"broker/meta", "something else"},
		{"state/other.txt", "something else"},
		{"state/shop.instance", "data directory of an instance"},
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, c.file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
		if _, err := openSnapshotDir(dir, "shop"); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %s: %v, want %q", c.file, err, c.want)
		}
	}
	dir := t.TempDir()
	f := openFolder(t, dir)
	defer func() {
		if err := f.close(); err != nil {
			t.Error(err)
		}
	}()
	if _, err := openSnapshotDir(dir, "shop"); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("a second command: %v", err)
	}
}

// Names that an instance gives lead nowhere else.
func TestNamesStayInTheFolder(t *testing.T) {
	f := openFolder(t, t.TempDir())
	defer func() {
		if err := f.close(); err != nil {
			t.Error(err)
		}
	}()
	for _, c := range []taskFiles{
		{"cluster/shop/../../../x", nil},
		{"../shop/a-0", nil},
		{"cluster/other/a-0", nil},
		{"/shop/a-0", nil},
		{"cluster/shop/a-0", []stateFile{{Name: "../1.sst"}}},
		{"cluster/shop/a-0", []stateFile{{Name: `..\1.sst`}}},
		{"cluster/shop/a-0", []stateFile{{Name: "/etc/1.sst"}}},
		{"cluster/shop/a-0", []stateFile{{Name: savedFile}}},
		{"cluster/shop/a-0", []stateFile{{Name: ""}}},
	} {
		if _, err := f.save("a-0", &c, time.Now(), nil); err == nil {
			t.Errorf("%+v was taken", c)
		}
	}
}
