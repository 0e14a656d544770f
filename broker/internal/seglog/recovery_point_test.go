// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/vfs"
)

// checkpointCounter counts the checkpoints that are written.
type checkpointCounter struct {
	vfs.FS
	written int
}

func (c *checkpointCounter) Rename(from, to string) error {
	if filepath.Base(to) == checkpointName {
		c.written++
	}
	return c.FS.Rename(from, to)
}

func TestARecoveryWritesACheckpointOnlyIfTheLogHasGrown(t *testing.T) {
	disk := &checkpointCounter{FS: vfs.NewMem()}
	for i, run := range []struct{ checkpoints, appends int }{{1, 0}, {0, 2}, {1, 0}, {0, 0}} {
		disk.written = 0
		l, err := Open(Config{FS: disk, Dir: "/log"})
		if err != nil {
			t.Fatal(err)
		}
		if _, point, err := l.readCheckpoint(nil); err != nil || point != l.LogEndOffset() || disk.written != run.checkpoints {
			t.Errorf("run %d: recovery point %d after %d checkpoints (%v), want %d after %d", i, point, disk.written, err, l.LogEndOffset(), run.checkpoints)
		}
		for range run.appends {
			if _, err := l.Append(BuildBatch([]Record{{Value: []byte("v")}}), 0, time.Now()); err != nil {
				t.Error(err)
			}
		}
		l.abandon()
	}
}
