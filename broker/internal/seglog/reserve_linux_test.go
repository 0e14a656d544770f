// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

func TestOnlyALongActiveSegmentHasRoomSetAside(t *testing.T) {
	testkit.Sequential(t)
	const mib, slack = 1 << 20, 64 << 10
	cfg := seglog.Config{FS: vfs.OS{}, Dir: filepath.Join(t.TempDir(), "t-0"), SegmentBytes: 20 * mib}
	l := open(t, cfg)
	var system unix.Statfs_t
	if must(t, unix.Statfs(cfg.Dir, &system)); system.Type != unix.EXT4_SUPER_MAGIC {
		t.Skip("room is set aside on ext4 alone")
	}
	first := func() (length, spare int64) {
		var file unix.Stat_t
		must(t, unix.Stat(filepath.Join(cfg.Dir, "00000000000000000000.log"), &file))
		return file.Size, file.Blocks*512 - file.Size
	}
	var most int64
	for l.Size() < 19*mib {
		appendBatch(t, l, batch("x", 10_000, 0))
		length, spare := first()
		if most = max(most, spare); length != l.Size() || spare > max(length/8, 2*mib)+slack || length < 8*mib && spare > slack {
			t.Fatalf("a log of %d bytes has a file of %d, and %d behind it", l.Size(), length, spare)
		}
		if length > 8*mib && (length+spare)%(2*mib) > slack {
			t.Fatalf("the room ends at %d, within a large page", length+spare)
		}
	}
	if most < mib {
		t.Errorf("at most %d bytes were set aside", most)
	}
	must(t, l.Close())

	l = open(t, cfg)
	for l.ActiveSize() == l.Size() {
		appendBatch(t, l, batch("x", 10_000, 0))
	}
	if got := len(values(t, l, 0)); int64(got) != l.LogEndOffset() {
		t.Errorf("%d of %d records", got, l.LogEndOffset())
	}
	must(t, l.Close())
	if _, spare := first(); spare > slack {
		t.Errorf("the sealed segment keeps %d bytes behind its end", spare)
	}
}
