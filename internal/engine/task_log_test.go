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

func TestTheLogTellsOfTasksThatComeAndGoTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(8)
		fill(c, 100)
		var first, second logBuffer
		a := app(t, c, counting(t, "n"), first.into, func(cfg *engine.Config) { cfg.Guarantee = engine.AtLeastOnce })
		time.Sleep(time.Second)
		if first.count("tasks have started") != 1 || first.count("tasks=8 restored=0") != 1 {
			t.Errorf("the first instance tells:\n%s", first.buf.String())
		}
		b := app(t, c, counting(t, "n"), second.into, func(cfg *engine.Config) { cfg.Guarantee = engine.AtLeastOnce }) // else with markers
		time.Sleep(time.Minute)
		if first.count("tasks are revoked") != 1 || second.count("tasks=4 restored=3") != 1 {
			t.Errorf("the first instance tells:\n%s\nand the second:\n%s", first.buf.String(), second.buf.String())
		}
		for _, x := range []*engine.App{a, b} {
			if err := closeApp(x); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestProgressTellsWhatStateTakesOnDisk(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c, d := cluster(1), newDisk(dir)
		a := app(t, c, counting(t, "n"), func(cfg *engine.Config) { cfg.Stores = d })
		table := filepath.Join(dir, "cluster-1", "app", "in-0", "tables", "1")
		if err := os.MkdirAll(filepath.Dir(table), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(table, make([]byte, 1234), 0o644); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := a.Progress().Tasks[0].StateDisk; got != 1234 {
			t.Errorf("%d bytes, want 1234", got)
		}
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
	})
}
