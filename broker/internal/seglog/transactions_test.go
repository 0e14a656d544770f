// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

// A txnLog is a log with transactions of several producers, and what they mean.
type txnLog struct {
	t    testing.TB
	l    *seglog.Log
	cfg  seglog.Config
	seqs map[int64]int32
	open map[int64][]int64 // by producer: the offsets of its open transaction
	want map[int64]string  // by offset: what is committed
}

func newTxnLog(t testing.TB, cfg seglog.Config) *txnLog {
	return &txnLog{t: t, l: open(t, cfg), cfg: cfg, seqs: map[int64]int32{}, open: map[int64][]int64{}, want: map[int64]string{}}
}

// send appends n records of a producer, of its transaction unless that is plain.
func (x *txnLog) send(producer int64, n int, plain bool) {
	x.t.Helper()
	name := fmt.Sprintf("%d:%d", producer, x.seqs[producer])
	b := batch(name, n, epochStart.UnixMilli(), seglog.WithProducer(producer, 0, x.seqs[producer]))
	if !plain {
		b = transactionalBatch(b)
	}
	a, err := appendVerified(x.l, b)
	must(x.t, err)
	x.seqs[producer] += int32(n)
	for i := range n {
		at := a.BaseOffset + int64(i)
		if plain {
			x.want[at] = fmt.Sprintf("%s/%d", name, i)
		} else {
			x.open[producer] = append(x.open[producer], at)
		}
	}
}

// end ends a producer's transaction.
func (x *txnLog) end(producer int64, commit bool) {
	x.t.Helper()
	_, ended, err := x.l.EndTransaction(seglog.Marker{ProducerID: producer, Commit: commit}, 0, epochStart)
	must(x.t, err)
	if !ended {
		x.t.Fatalf("no marker for producer %d", producer)
	}
	if commit {
		got := valuesAt(x.t, x.l, x.open[producer])
		for i, at := range x.open[producer] {
			x.want[at] = got[i]
		}
	}
	delete(x.open, producer)
}

// valuesAt reads the values at offsets.
func valuesAt(t testing.TB, l *seglog.Log, offsets []int64) []string {
	t.Helper()
	var out []string
	for _, at := range offsets {
		r, err := l.Read(at, 0, l.LogEndOffset(), true)
		must(t, err)
		must(t, seglog.EachRecord(r.Data, func(rec seglog.Record) error {
			if rec.Offset == at {
				out = append(out, string(rec.Value))
			}
			return nil
		}))
	}
	return out
}

// transactionalBatch sets the bit of b.
func transactionalBatch(b []byte) []byte {
	b[22] |= attrTransactional
	return fixCRC(b)
}

// appendVerified appends a batch with the ticket that it needs.
func appendVerified(l *seglog.Log, b []byte) (seglog.Appended, error) {
	batch, err := seglog.ValidateBatch(b, len(b))
	if err != nil {
		return seglog.Appended{}, err
	}
	a, err := l.AppendBatch(&batch, 0, epochStart)
	if errors.Is(err, seglog.ErrUnverified) {
		batch.Ticket = a.Ticket
		a, err = l.AppendBatch(&batch, 0, epochStart)
	}
	return a, err
}

// committed reads the log as consumers do that read what is committed only: they get the aborted transactions by their
// first offsets, and pass over a producer's records from there to its marker.
func committed(t testing.TB, l *seglog.Log, from int64, maxBytes int) map[int64]string {
	t.Helper()
	got := map[int64]string{}
	stable, _ := l.Stable(l.LogEndOffset())
	for next := from; next < stable; {
		r, err := l.Read(next, maxBytes, stable, true)
		must(t, err)
		aborted, err := l.Aborted(next, r.NextOffset)
		must(t, err)
		void := map[int64]bool{}
		must(t, eachBatch(r.Data, func(b []byte) error {
			h, err := seglog.ParseHeader(b)
			must(t, err)
			for len(aborted) > 0 && aborted[0].First <= h.LastOffset() {
				void[aborted[0].ProducerID] = true
				aborted = aborted[1:]
			}
			return seglog.EachRecord(b, func(rec seglog.Record) error {
				switch {
				case h.Control() && rec.Key[3] == 0:
					delete(void, h.ProducerID)
				case h.Control() || rec.Offset < from || h.Transactional() && void[h.ProducerID]:
				default:
					got[rec.Offset] = string(rec.Value)
				}
				return nil
			})
		}))
		next = r.NextOffset
	}
	return got
}

// check reads from some offsets on.
func (x *txnLog) check(when string, rng *rand.Rand) {
	x.t.Helper()
	stable := x.l.LogEndOffset()
	for _, open := range x.open {
		stable = min(stable, open[0])
	}
	if got, _ := x.l.Stable(x.l.LogEndOffset()); got != stable {
		x.t.Fatalf("%s: stable up to %d, want %d", when, got, stable)
	}
	for range 4 {
		from := rng.Int64N(stable + 1)
		got := committed(x.t, x.l, from, 1+rng.IntN(2000))
		for at := range stable {
			want, ok := x.want[at]
			if have, there := got[at]; at >= from && (there != ok || have != want) {
				x.t.Fatalf("%s: from %d: offset %d is %q (%v), want %q (%v)", when, from, at, have, there, want, ok)
			}
		}
	}
}

// TestCommittedRecordsAreRead lets several producers write, commit and abort, over many small segments, through clean
// stops, crashes and lost indexes: a reader of committed records gets each of them from wherever it begins, and nothing else.
func TestCommittedRecordsAreRead(t *testing.T) {
	seeds := uint64(20)
	if testkit.Long() {
		seeds = 2000
	}
	for _, seed := range testkit.Seeds(t, seeds) {
		rng := rand.New(rand.NewPCG(seed, 5))
		disk := newDisk(t)
		x := newTxnLog(t, seglog.Config{FS: disk, SegmentBytes: 700, IndexIntervalBytes: 200})
		for step := range 120 {
			when := fmt.Sprintf("seed %d, step %d", seed, step)
			producer := rng.Int64N(4)
			switch n := rng.IntN(20); {
			case n < 9:
				x.send(producer, 1+rng.IntN(3), false)
			case n < 11:
				x.send(10+producer, 1, true)
			case n < 18:
				if len(x.open[producer]) > 0 {
					x.end(producer, n%2 == 0)
				}
			case n == 18:
				flush(t, x.l)
				crashed := disk.Crash(rng)
				must(t, x.l.Close())
				if rng.IntN(2) == 0 {
					disk = crashed
				}
				if rng.IntN(2) == 0 {
					removeIndexes(t, disk)
				}
				x.cfg.FS = disk
				x.l = open(t, x.cfg)
			default:
				x.check(when, rng)
			}
		}
		x.check(fmt.Sprintf("seed %d, end", seed), rng)
		must(t, x.l.Close())
	}
}

func TestALateBatchBeginsNoTransaction(t *testing.T) {
	l := open(t, seglog.Config{FS: newDisk(t)})
	b := func(seq int32) *seglog.Batch {
		b, err := seglog.ValidateBatch(transactionalBatch(batch("x", 1, 0, seglog.WithProducer(7, 3, seq))), 1<<20)
		must(t, err)
		return &b
	}
	first := b(0)
	a, err := l.AppendBatch(first, 0, epochStart)
	if !errors.Is(err, seglog.ErrUnverified) || a.Ticket == 0 {
		t.Fatalf("first batch of a transaction: %+v, %v, want a ticket", a, err)
	}
	marker := seglog.Marker{ProducerID: 7, ProducerEpoch: 3, Commit: true}
	if _, _, err := l.EndTransaction(marker, 0, epochStart); err != nil {
		t.Fatal(err)
	}
	first.Ticket = a.Ticket // asked for before the transaction ended
	if _, err := l.AppendBatch(first, 0, epochStart); !errors.Is(err, seglog.ErrUnverified) {
		t.Fatalf("late batch: %v, want it refused", err)
	}
	if _, err := appendVerified(l, transactionalBatch(batch("x", 1, 0, seglog.WithProducer(7, 3, 0)))); err != nil {
		t.Fatal(err)
	}
	if _, err := l.AppendBatch(b(1), 0, epochStart); err != nil { // needs no ticket: the transaction is open
		t.Fatal(err)
	}
	plain := batch("x", 1, 0, seglog.WithProducer(7, 3, 2))
	if _, err := l.Append(plain, 0, epochStart); !errors.Is(err, seglog.ErrTransactionState) {
		t.Fatalf("plain batch amid a transaction: %v, want it refused", err)
	}
}

func TestMarkersFence(t *testing.T) {
	l := open(t, seglog.Config{FS: newDisk(t)})
	_, err := appendVerified(l, transactionalBatch(batch("x", 1, 0, seglog.WithProducer(7, 3, 0))))
	must(t, err)
	end := func(epoch int16, coordinator int32, before int64) (bool, error) {
		m := seglog.Marker{ProducerID: 7, ProducerEpoch: epoch, CoordinatorEpoch: coordinator, Before: before}
		_, ended, err := l.EndTransaction(m, 0, epochStart)
		return ended, err
	}
	if ended, err := end(4, 2, 0); !ended || err != nil {
		t.Fatalf("marker of the next epoch: %v, %v", ended, err)
	}
	if _, err := end(3, 2, 0); !errors.Is(err, seglog.ErrInvalidProducerEpoch) {
		t.Errorf("marker of an old epoch: %v", err)
	}
	if _, err := end(4, 1, 0); !errors.Is(err, seglog.ErrCoordinatorFenced) {
		t.Errorf("marker of an old coordinator: %v", err)
	}
	if ended, err := end(4, 2, 100); ended || err != nil {
		t.Errorf("marker again, with nothing open: %v, %v, want nothing done", ended, err)
	}
	late := transactionalBatch(batch("x", 1, 0, seglog.WithProducer(7, 3, 1)))
	if _, err := appendVerified(l, late); !errors.Is(err, seglog.ErrInvalidProducerEpoch) {
		t.Errorf("batch of the epoch that the marker has ended: %v", err)
	}
	if _, err := appendVerified(l, transactionalBatch(batch("y", 1, 0, seglog.WithProducer(7, 4, 0)))); err != nil {
		t.Error(err)
	}
	at := l.LogEndOffset() - 1
	if ended, err := end(4, 2, at); ended || err != nil {
		t.Errorf("marker for what began before %d: %v, %v, want nothing done", at, ended, err)
	}
	if open := l.OpenTransactions(); len(open) != 1 || open[0].First != at {
		t.Errorf("open transactions: %+v", open)
	}
}

// TestAbortedRecordsAreCompacted compacts a log of committed and aborted updates: the latest committed one of each key
// stays, and in the end no marker does.
func TestAbortedRecordsAreCompacted(t *testing.T) {
	l := open(t, seglog.Config{FS: newDisk(t), SegmentBytes: 500})
	var seq int32
	for i := range 40 {
		b := transactionalBatch(kvBatch(epochStart.UnixMilli(), []seglog.BatchOption{seglog.WithProducer(7, 0, seq)}, fmt.Sprintf("k=%d", i)))
		_, err := appendVerified(l, b)
		must(t, err)
		seq++
		_, _, err = l.EndTransaction(seglog.Marker{ProducerID: 7, Commit: i%3 == 0}, 0, epochStart)
		must(t, err)
	}
	for i := range 8 { // so that the segments before are sealed
		appendBatch(t, l, kvBatch(epochStart.UnixMilli(), nil, fmt.Sprintf("other%d=%s", i, make([]byte, 100))))
	}
	flush(t, l)
	settled(t, l)
	var c seglog.Cleaner
	p := everything
	p.TombstoneLifetime = time.Hour
	for i := range 4 {
		_, err := c.Compact(context.Background(), l, p, epochStart.Add(time.Duration(i)*2*time.Hour))
		must(t, err)
		appendBatch(t, l, kvBatch(epochStart.UnixMilli(), nil, fmt.Sprintf("other%d=%s", i, make([]byte, 600))))
		flush(t, l)
		settled(t, l)
	}
	var values []string
	for _, v := range committed(t, l, 0, 1<<20) {
		if len(v) < 100 {
			values = append(values, v)
		}
	}
	if !slices.Equal(values, []string{"39"}) {
		t.Errorf("values of the key after the compaction: %q, want 39 alone", values)
	}
	markers := 0
	r, err := l.Read(0, 1<<20, l.LogEndOffset(), true)
	must(t, err)
	must(t, eachBatch(r.Data, func(b []byte) error {
		h, err := seglog.ParseHeader(b)
		if h.Control() {
			markers++
		}
		return err
	}))
	if markers != 1 {
		t.Errorf("%d markers are left, want that of the record alone", markers)
	}
}

// Only its marker tells the index of a segment where an aborted transaction of an earlier segment began.
func TestAbortedRecordsStayHiddenIfSegmentBytesChangesDuringTheirMarker(t *testing.T) {
	disk := newDisk(t)
	x := newTxnLog(t, seglog.Config{FS: disk})
	var ended atomic.Bool
	var changes atomic.Int64
	var tuner sync.WaitGroup
	tuner.Go(func() {
		for !ended.Load() {
			_ = x.l.Tune(seglog.Tuning{SegmentBytes: []int64{100, 1 << 20}[changes.Add(1)%2]}) // both are valid
		}
	})
	for round, met := 0, 0; round < testkit.Size(100, 3000, 3000) && met < 100; round++ { // on a busy machine the two seldom run at once
		x.send(1, 1, false)
		before := changes.Load()
		if x.end(1, false); changes.Load() > before {
			met++
		}
	}
	ended.Store(true)
	tuner.Wait()
	must(t, x.l.Close())
	removeIndexes(t, disk)
	x.l = open(t, x.cfg)
	if got := committed(t, x.l, 0, 1<<20); len(got) > 0 {
		t.Errorf("%d aborted records are read", len(got))
	}
	must(t, x.l.Close())
}

// removeIndexes removes all index files.
func removeIndexes(t testing.TB, disk vfs.FS) {
	t.Helper()
	entries, err := disk.ReadDir(dir)
	must(t, err)
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); ext == ".index" || ext == ".timeindex" {
			must(t, disk.Remove(filepath.Join(dir, e.Name())))
		}
	}
}
