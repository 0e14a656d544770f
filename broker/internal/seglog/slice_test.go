// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"bytes"
	"errors"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A slice has the bytes that a read returns, whatever is asked for.
func TestSliceIsARead(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	l := open(t, seglog.Config{FS: newDisk(t), SegmentBytes: 20_000, IndexIntervalBytes: 500})
	for l.LogEndOffset() < 2000 {
		appendBatch(t, l, batch("b", 1+rnd.IntN(40), 1))
	}
	end := l.LogEndOffset()
	for range 5000 {
		from, limit := rnd.Int64N(end+1), rnd.Int64N(end+10)
		maxBytes, minOne := rnd.IntN(30_000), rnd.IntN(2) == 0
		if rnd.IntN(3) == 0 {
			limit = end
		}
		r, err := l.Read(from, maxBytes, limit, minOne)
		must(t, err)
		s, err := l.Slice(from, maxBytes, limit, minOne)
		must(t, err)
		got := make([]byte, s.Len())
		if _, err := s.ReadAt(got, 0); err != nil {
			t.Fatalf("ReadAt: %v", err)
		}
		if !bytes.Equal(got, r.Data) || s.NextOffset != r.NextOffset {
			t.Fatalf("Slice(%d, %d, %d, %v) has %d bytes up to %d, Read %d up to %d",
				from, maxBytes, limit, minOne, s.Len(), s.NextOffset, len(r.Data), r.NextOffset)
		}
		if s.Len() > 3 {
			if n, err := s.ReadAt(make([]byte, 10), int64(s.Len())-3); n != 3 || !errors.Is(err, io.EOF) {
				t.Fatalf("read over the end: %d, %v", n, err)
			}
		}
		s.Release()
		s.Release()
	}
	if _, err := l.Slice(end+1, 1, end, true); !errors.Is(err, seglog.ErrOffsetOutOfRange) {
		t.Errorf("beyond the end: %v", err)
	}
	must(t, l.Close())
	if _, err := l.Slice(end, 1, end, true); !errors.Is(err, seglog.ErrClosed) {
		t.Errorf("of a closed log: %v", err)
	}
}

// What was sliced can be read although its segment is deleted, or its log closed.
func TestSliceOutlivesItsSegment(t *testing.T) {
	for name, end := range map[string]func(*seglog.Log) error{
		"deleted": func(l *seglog.Log) error { _, err := l.DeleteRecords(l.LogEndOffset()); return err },
		"closed":  (*seglog.Log).Close,
		"removed": (*seglog.Log).Remove,
	} {
		t.Run(name, func(t *testing.T) {
			l := open(t, seglog.Config{FS: vfs.OS{}, Dir: t.TempDir() + "/t-0", SegmentBytes: 1000})
			for range 50 {
				appendBatch(t, l, batch("b", 10, 1))
			}
			want, err := l.Read(0, 500, 500, true)
			must(t, err)
			s, err := l.Slice(0, 500, 500, true)
			must(t, err)
			must(t, end(l))
			got := make([]byte, s.Len())
			if _, err := s.ReadAt(got, 0); err != nil || !bytes.Equal(got, want.Data) {
				t.Errorf("%d bytes, %v; want %d", len(got), err, len(want.Data))
			}
			f, at := s.File()
			if f == nil {
				t.Fatal("no file")
			}
			if _, err := f.ReadAt(got, at); err != nil || !bytes.Equal(got, want.Data) {
				t.Errorf("the file has other bytes at %d: %v", at, err)
			}
			s.Release()
			if _, err := f.ReadAt(got, at); err == nil {
				t.Error("the file stays open after Release")
			}
		})
	}
}

func TestALongSliceEndsWithoutAReadAheadInTheFile(t *testing.T) {
	const interval, window = 4096, 8 << 10
	var lowest, highest int64 // positions that were read
	cfg := seglog.Config{FS: vfs.Faults(newDisk(t), func(op vfs.Op) error {
		if op.Kind == vfs.OpRead && strings.HasSuffix(op.Path, ".log") {
			lowest, highest = min(lowest, op.Offset), max(highest, op.Offset)
		}
		return nil
	}), SegmentBytes: 1 << 20, IndexIntervalBytes: interval}
	rnd := rand.New(rand.NewPCG(1, 2))
	l := open(t, cfg)
	for range 1000 {
		appendBatch(t, l, batch("b", 1+rnd.IntN(1+rnd.IntN(600)), 1))
	}
	must(t, l.Close())
	l = open(t, cfg)
	end, cut := l.LogEndOffset(), 0
	for range 1000 {
		from, maxBytes := rnd.Int64N(end), 100_000+rnd.IntN(100_000)
		limit := from + rnd.Int64N(40_000)
		lowest, highest = math.MaxInt64, 0
		s, err := l.Slice(from, maxBytes, limit, true)
		must(t, err)
		jump := highest - lowest
		got := make([]byte, s.Len())
		_, err = s.ReadAt(got, 0)
		must(t, err)
		read := func(maxBytes int) seglog.Read {
			r, err := l.Read(from, maxBytes, limit, true)
			must(t, err)
			return r
		}
		if same := read(s.Len()); !bytes.Equal(got, same.Data) || s.NextOffset != same.NextOffset {
			t.Fatalf("from %d: %d bytes up to %d are not whole batches: Read has %d up to %d", from, s.Len(), s.NextOffset, len(same.Data), same.NextOffset)
		}
		fits, all := len(read(maxBytes).Data), len(read(2*maxBytes).Data)
		if s.Len() > fits || s.Len() < fits-interval || fits == all && s.Len() != all {
			t.Fatalf("from %d: the slice has %d bytes, where %d of %d fit", from, s.Len(), fits, all)
		}
		if all > maxBytes+50_000 {
			if cut++; jump > window {
				t.Fatalf("from %d: the file was read %d bytes ahead", from, jump)
			}
		}
		s.Release()
	}
	if cut < 100 {
		t.Errorf("only %d slices were cut by their size", cut)
	}
}

func TestSlicesOfLongBatchesReadOnlyHeaders(t *testing.T) {
	var longest int
	cfg := seglog.Config{FS: vfs.Faults(newDisk(t), func(op vfs.Op) error {
		if op.Kind == vfs.OpRead && strings.HasSuffix(op.Path, ".log") {
			longest = max(longest, op.N)
		}
		return nil
	})}
	l := open(t, cfg)
	for range 50 {
		appendBatch(t, l, batch("b", 2000, 1))
	}
	for _, maxBytes := range []int{1, 60_000, 300_000} {
		var bytes int64
		for from, end := int64(0), l.LogEndOffset(); from < end; {
			s, err := l.Slice(from, maxBytes, end, true)
			must(t, err)
			from, bytes = s.NextOffset, bytes+int64(s.Len())
			s.Release()
		}
		if bytes != l.Size() || longest != recordbatch.HeaderSize {
			t.Errorf("slices of %d bytes have %d of %d, by reads of up to %d", maxBytes, bytes, l.Size(), longest)
		}
	}
}
