// SPDX-License-Identifier: Apache-2.0

package file_test

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/file"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// unzipped returns the text of a file in gzip, or that of all files of a folder.
func unzipped(disk vfs.FS, name string) (text string) {
	info, err := disk.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if check(err); info.IsDir() {
		for _, entry := range must(disk.ReadDir(name)) {
			text += unzipped(disk, filepath.Join(name, entry.Name()))
		}
		return text
	}
	f := must(disk.OpenFile(name, os.O_RDONLY, 0))
	defer f.Close()
	return string(must(io.ReadAll(must(gzip.NewReader(io.NewSectionReader(f, 0, info.Size()))))))
}

func TestAFileInGzipIsAppendedTo(t *testing.T) {
	s := newScene(t, file.Source{})
	for offset, value := range []string{"∅", `{"a":1,"b":2}`, `{"b":4,"a":3}`} {
		w, _ := open(s.task.Task, file.Sink{Path: s.path("a.tsv.gz")})
		check(flush(w, int64(offset), value))
	}
	if got, want := unzipped(vfs.OS{}, s.path("a.tsv.gz")), "a\tb\n1\t2\n3\t4\n"; got != want {
		t.Errorf("the file has %q, want %q", got, want)
	}
	s.write("plain.gz", "this is no gzip\n")
	w, _ := open(s.task.Task, file.Sink{Path: s.path("plain.gz")})
	if err := flush(w, 0, "x"); err == nil || !strings.Contains(err.Error(), "is not gzip-compressed") {
		t.Errorf("an append to plain text gives %v", err)
	}
}

func TestFoldersAndGzipSurviveALossOfPowerAtEachStep(t *testing.T) {
	const records, all = 4, "0\n1\n2\n3\n"
	task, rng := connecttest.NewTask(t).Task, testkit.Rand(t)
	for path, read := range map[string]string{"/out/": "/out/orders", "/a.jsonl.gz": "/a.jsonl.gz"} {
		// A later run cuts its files elsewhere, as it does when the clock decides.
		finish := func(disk vfs.FS, batch int64, flushed func(next int64)) (began int64) {
			w, began := open(task, file.Sink{Path: path, Compression: "gzip"}.On(disk))
			for offset := began; offset < records; offset += batch {
				end := min(offset+batch, records)
				check(flush(w, offset, strings.Fields(all)[offset:end]...))
				flushed(end)
			}
			return began
		}
		crash := func(when string, disk *vfs.CrashMem, flushed int64) {
			for range 2 {
				after := disk.Crash(rng)
				began := finish(after, 3, func(int64) {})
				staged, _ := after.ReadDir("/out/_millrace/orders+0.staged")
				if got := unzipped(after, read); got != all || began < flushed || len(staged) > 0 {
					t.Fatalf("%s, after a crash %s with %d records flushed: %q, resumed at %d, %d files are left", path, when, flushed, got, began, len(staged))
				}
			}
		}
		disk := vfs.NewCrashMem()
		var flushed int64
		disk.OnEffect(func(step int) {
			crash(fmt.Sprintf("at step %d", step), disk, flushed)
			killed, flushed := disk.Kill(), flushed
			killed.OnEffect(func(later int) {
				if later%3 == step%3 {
					crash(fmt.Sprintf("%d steps after a kill at step %d", later, step), killed, flushed)
				}
			})
			finish(killed, 4, func(next int64) { flushed = next })
			crash(fmt.Sprintf("at the end, after a kill at step %d", step), killed, records)
		})
		finish(disk, 2, func(next int64) { flushed = next })
	}
}

func TestATaskThatHasLostItsPartitionAddsNothingToAFolder(t *testing.T) {
	s := newScene(t, file.Source{})
	sink := file.Sink{Path: s.path("out") + "/", Compression: "gzip"}
	zombie, _ := open(s.task.Task, sink)
	check(flush(zombie, 0, "0"))
	heir, offset := open(s.task.Task, sink)
	if err := flush(zombie, 1, "1", "2"); err == nil || !strings.Contains(err.Error(), "another task has taken over") {
		t.Errorf("the former owner's Flush() = %v", err)
	}
	check(flush(heir, offset, "1"))
	if got := unzipped(vfs.OS{}, s.path("out/orders")); got != "0\n1\n" {
		t.Errorf("the folder has %q, want 0 and 1", got)
	}
}

func TestOptionsThatDoNotSuitThePathAreNamed(t *testing.T) {
	s := newScene(t, file.Source{})
	s.write("taken", "")
	for want, sink := range map[string]file.Sink{
		"this program has no Parquet": {Path: s.path("out"), Format: "parquet"},
		"name a file for lines":       {Path: s.path("out") + "/", Format: "csv"},
		"take none or gzip":           {Path: s.path("out") + "/", Compression: "zstd"},
		"if its name ends in .gz":     {Path: s.path("a.csv"), Compression: "gzip"},
		"end path with a slash":       {Path: s.path("a.jsonl"), Folders: "day"},
		"is a file: name a directory": {Path: s.path("taken") + "/"},
	} {
		sink, err := connect.Complete(sink)
		if err == nil {
			_, err = sink.Open(background, s.task.Task)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v gives %v, want %s", sink, err, want)
		}
	}
}
