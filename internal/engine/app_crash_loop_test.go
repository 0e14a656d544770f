// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
)

// An instance whose last starts have all ended early joins after a wait, if others can do its work
// meanwhile.
func TestAnInstanceThatKeepsCrashingLeavesItsTasksToOthers(t *testing.T) {
	for _, alone := range []bool{false, true} {
		name := "with others"
		if alone {
			name = "alone"
		}
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			starts := filepath.Join(dir, "app.starts")
			if err := os.WriteFile(starts, []byte("0005\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				c := cluster(2)
				var other *engine.App
				if !alone {
					other = app(t, c, counting(t, "n"))
				}
				time.Sleep(time.Second)
				logs := &logBuffer{}
				a := app(t, c, counting(t, "n"), onDisk(newDisk(dir)), logs.into)
				time.Sleep(10 * time.Second)
				if n := len(a.Progress().Tasks); alone && n != 2 || !alone && (n != 0 || len(other.Progress().Tasks) != 2) {
					t.Errorf("after 10 s it has %d tasks", n)
				}
				if n := logs.count("other instances take its tasks"); alone != (n == 0) {
					t.Errorf("the log tells %d times that it gives way", n)
				}
				time.Sleep(time.Minute)
				if n := len(a.Progress().Tasks); !alone && n != 1 {
					t.Errorf("after a minute it has %d tasks, want one of the two", n)
				}
				if b, err := os.ReadFile(starts); err != nil || string(b) != "0000\n" {
					t.Errorf("starts that ended early are %q (%v), want 0 after a minute of work", b, err)
				}
				for _, a := range []*engine.App{a, other} {
					if a != nil {
						if err := closeApp(a); err != nil {
							t.Error(err)
						}
					}
				}
			})
		})
	}
}

func TestStartsThatEndInOrderAreNotCounted(t *testing.T) {
	dir := t.TempDir()
	for range 10 {
		c := cluster(1)
		a := app(t, c, counting(t, "n"), onDisk(newDisk(dir)))
		until(t, "running", func() bool { return a.State() == engine.Running })
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := os.ReadFile(filepath.Join(dir, "app.starts")); err != nil || string(b) != "0000\n" {
		t.Errorf("starts that ended early are %q (%v)", b, err)
	}
}
