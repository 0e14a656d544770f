// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

// A mixedLog is a log with batches of all kinds: plain ones, those of idempotent
// producers, of transactions, and control batches, which clients can't append.
type mixedLog struct {
	records []mixedRecord     // by offset
	last    map[int64]sentOne // by producer id: its last batch
}

type mixedRecord struct {
	text string // "key=value", "key" for a tombstone
	void bool   // of an aborted transaction, or a marker
	txn  bool   // of a transaction
}

type sentOne struct {
	base  int64
	bytes []byte
}

// attribute bits of a batch.
const (
	attrTransactional = 1 << 4
	attrControl       = 1 << 5
)

// writeMixed writes the segments of such a log as they lie on the disk.
func writeMixed(t testing.TB, disk vfs.FS, rng *rand.Rand) *mixedLog {
	t.Helper()
	m := &mixedLog{last: map[int64]sentOne{}}
	seqs := map[int64]int32{}
	var open []int // offsets of the records of the open transaction
	for segment := range 4 {
		base, file1 := int64(len(m.records)), []byte(nil)
		for len(file1) < 1200 || segment == 3 && len(open) > 0 {
			id, attrs := int64(rng.IntN(4)-1), byte(0)
			kvs := make([]string, 1+rng.IntN(4))
			for i := range kvs {
				kvs[i] = fmt.Sprintf("k%d", 3*segment+rng.IntN(6)) // some don't come again
				if rng.IntN(4) > 0 {
					kvs[i] += fmt.Sprintf("=%d/%s", len(m.records)+i, strings.Repeat("v", rng.IntN(60)))
				}
			}
			switch n := rng.IntN(8); {
			case n == 0 && len(file1) < 1200:
				attrs, id = attrTransactional, 8
				for i := range kvs {
					open = append(open, len(m.records)+i)
				}
			case n <= 2 && len(open) > 0:
				attrs, kvs, id = attrTransactional|attrControl, []string{fmt.Sprintf("\x00\x00\x00%c=\x00\x00\x00\x00\x00\x07", n-1)}, 8
				for _, at := range open {
					m.records[at].void = n == 1
				}
			}
			var opts []seglog.BatchOption
			if id >= 0 {
				opts = append(opts, seglog.WithProducer(id, 0, seqs[id]))
			}
			at := int64(len(m.records))
			b := kvBatch(epochStart.UnixMilli()+at, opts, kvs...)
			if attrs&attrControl != 0 {
				b = markerBatch(kv(kvs[0], epochStart.UnixMilli()+at), int64(open[0]), base, opts)
				open = nil
			}
			binary.BigEndian.PutUint64(b, uint64(at))
			b[22] |= attrs
			binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
			if id >= 0 && attrs&attrControl == 0 {
				seqs[id] += int32(len(kvs))
				m.last[id] = sentOne{at, append([]byte(nil), b...)}
			}
			for _, s := range kvs {
				m.records = append(m.records, mixedRecord{s, attrs&attrControl != 0, attrs&attrTransactional != 0})
			}
			file1 = append(file1, b...)
		}
		writeFile(t, disk, file(base, ".log"), file1)
	}
	return m
}

// markerBatch builds the batch of a marker in the segment at base. If its transaction began in an earlier segment,
// the format requires the header "first".
func markerBatch(r seglog.Record, first, base int64, opts []seglog.BatchOption) []byte {
	if first < base {
		r.Headers = []seglog.RecordHeader{{Key: "first", Value: binary.BigEndian.AppendUint64(nil, uint64(first))}}
	}
	return seglog.BuildBatch([]seglog.Record{r}, opts...)
}

// check compares what is read from an offset on: the latest record of each key, in
// order, and all that is no compaction's business. gone allows tombstones to be missing.
func (m *mixedLog) check(l *seglog.Log, from int64, gone bool) error {
	list, err := read(l, from)
	if err != nil {
		return err
	}
	there := map[int64]bool{}
	for _, s := range list {
		var offset int64
		_, _ = fmt.Sscanf(s, "%d:", &offset)
		_, text, _ := strings.Cut(s, ":")
		if offset >= int64(len(m.records)) {
			continue // appended since
		}
		if want := m.records[offset].text; text != want {
			return fmt.Errorf("offset %d holds %.40q, want %.40q", offset, text, want)
		}
		there[offset] = true
	}
	latest := map[string]int64{}
	for i, r := range m.records {
		key, _, _ := strings.Cut(r.text, "=")
		switch {
		case int64(i) < from || r.void:
		default:
			latest[key] = int64(i)
		}
	}
	if err := m.checkAborted(l, from, there); err != nil {
		return err
	}
	for key, offset := range latest {
		if dead := !strings.Contains(m.records[offset].text, "="); !there[offset] && (!dead || !gone) {
			return fmt.Errorf("from %d: the latest of key %s, at %d, is gone", from, key, offset)
		}
	}
	return nil
}

// checkAborted checks that of the records that are there, exactly those of aborted transactions are said to be.
func (m *mixedLog) checkAborted(l *seglog.Log, from int64, there map[int64]bool) error {
	aborted, err := l.Aborted(from, int64(len(m.records)))
	if err != nil {
		return err
	}
	for at := range there {
		r := m.records[at]
		if strings.HasPrefix(r.text, "\x00") {
			continue // a marker
		}
		told := slices.ContainsFunc(aborted, func(a seglog.Aborted) bool { return a.First <= at && at < a.Last })
		if r.void && !told {
			return fmt.Errorf("from %d: offset %d is not said to be aborted", from, at)
		}
		if r.txn && !r.void && told {
			return fmt.Errorf("from %d: offset %d is committed, but said to be aborted", from, at)
		}
	}
	return nil
}

// checkAll checks from each offset on, and that the producers are known.
func (m *mixedLog) checkAll(t testing.TB, l *seglog.Log, when string, gone bool) {
	t.Helper()
	for from := range int64(len(m.records)) {
		if err := m.check(l, from, gone); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
	}
	for id, s := range m.last {
		a, err := l.Append(append([]byte(nil), s.bytes...), 0, epochStart)
		if err != nil || !a.Duplicate || a.BaseOffset != s.base {
			t.Fatalf("%s: the last batch of producer %d again: %+v, %v, want a duplicate at %d", when, id, a, err, s.base)
		}
	}
}

// TestCompactedLogTellsTheLatest compacts logs with batches of all kinds, and stops
// the compaction at each of its effects in turn: by the end of its context, by a disk
// that fails, and by a crash. Whatever is left tells the latest of each key from each
// offset on, and so does what the next compaction makes of it.
func TestCompactedLogTellsTheLatest(t *testing.T) {
	testkit.Sequential(t)
	seeds, step := []uint64{0, 2}, 4 // seed 2 aborts a transaction that spans segments
	if testkit.Long() {
		seeds, step = make([]uint64, 30), 1
		for i := range seeds {
			seeds[i] = uint64(i)
		}
	}
	for _, seed := range seeds {
		for _, how := range []string{"cancel", "fault", "crash"} {
			t.Run(fmt.Sprintf("seed=%d/%s", seed, how), func(t *testing.T) {
				for at := 1; ; at += step {
					if !interruptedCompaction(t, seed, how, at) {
						break
					}
				}
			})
		}
	}
}

// interruptedCompaction stops a compaction at an effect; false if it has not that many.
func interruptedCompaction(t *testing.T, seed uint64, how string, at int) (interrupted bool) {
	rng := rand.New(rand.NewPCG(seed, 11))
	disk := newDisk(t)
	must(t, disk.MkdirAll(dir, 0o755))
	must(t, disk.SyncDir("/data"))
	m := writeMixed(t, disk, rng)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	n, under, broken := 0, false, false
	var crashed *vfs.CrashMem
	disk.OnEffect(func(int) {
		if !under {
			return
		}
		if n++; n == at {
			interrupted = true
			switch how {
			case "cancel":
				cancel()
			case "crash":
				crashed = disk.Crash(rng)
			case "fault":
				broken = true
			}
		}
	})
	cfg := seglog.Config{SegmentBytes: 1300, IndexIntervalBytes: 300, FS: vfs.Faults(disk, func(op vfs.Op) error {
		if broken && op.Kind != vfs.OpRead {
			return syscall.EIO
		}
		return nil
	})}
	l := open(t, cfg)
	p := everything
	p.TombstoneLifetime = time.Hour
	when := fmt.Sprintf("seed %d, %s at effect %d", seed, how, at)
	under = true
	var c seglog.Cleaner
	_, err := c.Compact(ctx, l, p, epochStart)
	under, broken = false, false
	if err != nil && !interrupted || err != nil && how == "crash" {
		t.Fatalf("%s: %v", when, err)
	}
	m.checkAll(t, l, when, false)
	if cerr := l.Close(); cerr != nil && !errors.Is(cerr, seglog.ErrLogFailed) {
		t.Fatalf("%s: close: %v", when, cerr)
	}
	if crashed != nil {
		cfg.FS = crashed
	}
	l = open(t, cfg)
	m.checkAll(t, l, when+", opened again", false)
	for i, now := range []time.Time{epochStart, epochStart.Add(2 * time.Hour)} { // then without the tombstones
		_, err = c.Compact(context.Background(), l, p, now)
		must(t, err)
		m.checkAll(t, l, fmt.Sprintf("%s, compaction %d", when, i+1), i > 0)
	}
	must(t, l.Close())
	return interrupted
}
