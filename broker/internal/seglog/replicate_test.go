// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// copyLog has follower copy all that it lacks of leader, some bytes at a time.
func copyLog(t testing.TB, leader, follower *seglog.Log, bytes int) {
	t.Helper()
	for follower.LogEndOffset() < leader.LogEndOffset() {
		r, err := leader.Read(follower.LogEndOffset(), bytes, leader.LogEndOffset(), true)
		must(t, err)
		if len(r.Data) == 0 {
			r.Data = leader.Filler(r.NextOffset)
		}
		must(t, follower.Replicate(r.Data, leader.LatestEpoch(), epochStart))
	}
}

func TestACopyOfACompactedLogHasItsGapsAlsoAfterACrash(t *testing.T) {
	leader := open(t, seglog.Config{FS: newDisk(t), SegmentBytes: 200})
	for i := range 30 {
		appendBatch(t, leader, kvBatch(epochStart.UnixMilli(), nil, fmt.Sprintf("k%d=%d", i%4, i)))
	}
	appendBatch(t, leader, kvBatch(epochStart.UnixMilli(), nil, "=without a key"))
	must(t, leader.RollOlder(0, epochStart))
	settled(t, leader)
	compact(t, leader, new(seglog.Cleaner), seglog.Compaction{Limit: 31}, epochStart)
	want := kept(t, leader, 0)
	if len(want) != 4 {
		t.Fatalf("the leader has %v", want)
	}

	disk := newDisk(t)
	follower := open(t, seglog.Config{FS: disk, SegmentBytes: 1 << 20})
	copyLog(t, leader, follower, 100)
	flush(t, follower)
	again := open(t, seglog.Config{FS: disk.Crash(rand.New(rand.NewPCG(1, 1)))})
	for _, l := range []*seglog.Log{follower, again} {
		if got := kept(t, l, 0); !cmp.Equal(got, want) || l.LogEndOffset() != 31 {
			t.Errorf("the follower has %v and ends at %d, want %v and 31", got, l.LogEndOffset(), want)
		}
	}
}

func TestAFollowerKnowsAbortedTransactionsAcrossItsOwnSegments(t *testing.T) {
	x := newTxnLog(t, seglog.Config{FS: newDisk(t)})
	for range 4 {
		x.send(7, 2, false)
	}
	x.end(7, false)
	disk := newDisk(t)
	follower := open(t, seglog.Config{FS: disk, SegmentBytes: 150})
	copyLog(t, x.l, follower, 1<<20)
	flush(t, follower)
	for _, l := range []*seglog.Log{follower, open(t, seglog.Config{FS: disk.Kill()})} { // which makes the last index anew
		got, err := l.Aborted(0, 9)
		if want := []seglog.Aborted{{ProducerID: 7, First: 0, Last: 8}}; err != nil || !cmp.Equal(got, want) {
			t.Errorf("aborted: %v, %v; want %v", got, err, want)
		}
	}
}

func TestReplicateRefusesWhatNoLeaderSends(t *testing.T) {
	leader, follower := open(t, seglog.Config{FS: newDisk(t)}), open(t, seglog.Config{FS: newDisk(t)})
	var batches [][]byte
	for _, epoch := range []int32{3, 4} {
		b := batch("a", 1, 1)
		_, err := leader.Append(b, epoch, epochStart)
		must(t, err)
		batches = append(batches, b)
	}
	must(t, follower.Replicate(batches[0], 3, epochStart))
	damaged := slices.Clone(batches[1])
	damaged[len(damaged)-1]++
	for _, c := range []struct {
		data  []byte
		epoch int32
		want  error
	}{
		{batches[0], 4, seglog.ErrOffsetOutOfRange},
		{batches[1], 3, seglog.ErrStaleLeaderEpoch},
		{damaged, 4, seglog.ErrCorruptBatch},
		{batches[1][:70], 4, seglog.ErrCorruptBatch},
	} {
		if err := follower.Replicate(c.data, c.epoch, epochStart); !errors.Is(err, c.want) || follower.LogEndOffset() != 1 {
			t.Errorf("%v and the end %d, want %v", err, follower.LogEndOffset(), c.want)
		}
	}
}

func TestACrashDuringATruncationLeavesAPrefixThatHasAllThatStays(t *testing.T) {
	for _, to := range []int64{0, 2, 4, 10, 22} {
		disk, rng := newDisk(t), rand.New(rand.NewPCG(uint64(to), 1))
		var mu sync.Mutex
		var crashed []*vfs.CrashMem
		cutting := false
		disk.OnEffect(func(int) {
			mu.Lock()
			defer mu.Unlock()
			if cutting {
				crashed = append(crashed, disk.Crash(rng), disk.Crash(rng))
			}
		})
		cfg := seglog.Config{FS: disk, SegmentBytes: 300}
		l := open(t, cfg)
		for i := range int32(12) {
			_, err := l.Append(batch("old", 2, 1, seglog.WithProducer(7, 0, 2*i)), i/3, epochStart)
			must(t, err)
		}
		all := values(t, l, 0)
		must(t, l.Close()) // its marks and its snapshot tell of all records
		l = open(t, cfg)
		mu.Lock()
		cutting = true
		mu.Unlock()
		l, err := l.Truncate(to)
		must(t, err)
		a, err := l.Append(batch("new", 2, 1, seglog.WithProducer(7, 0, int32(to))), 9, epochStart)
		if must(t, err); a.Duplicate || a.BaseOffset != to {
			t.Errorf("cut at %d: the producer's next batch is %+v", to, a)
		}
		next := values(t, l, 0)
		must(t, l.Close())

		for i, disk := range crashed {
			l := open(t, seglog.Config{FS: disk})
			got := values(t, l, 0)
			if int64(len(got)) < to || !slices.Equal(got, all[:len(got)]) && !slices.Equal(got, next) {
				t.Fatalf("cut at %d, crash %d: %v", to, i, got)
			}
			if epoch := l.LatestEpoch(); len(got) > 0 && slices.Equal(got, all[:len(got)]) && epoch != int32(len(got)-1)/6 {
				t.Fatalf("cut at %d, crash %d: %d records end in epoch %d", to, i, len(got), epoch)
			}
		}
	}
}

func TestASliceNeverShowsTheRecordsThatTakeThePlaceOfItsOwn(t *testing.T) {
	for _, to := range []int64{0, 1} {
		l := open(t, seglog.Config{FS: newDisk(t)})
		appendBatch(t, l, batch("one", 1, 1))
		appendBatch(t, l, batch("old", 1, 1))
		s, err := l.Slice(1, 1<<20, 2, true)
		must(t, err)
		l, err = l.Truncate(to)
		must(t, err)
		for l.LogEndOffset() < 2 {
			appendBatch(t, l, batch("new", 1, 1))
		}
		b := make([]byte, s.Len())
		if _, err := s.ReadAt(b, 0); err == nil && !bytes.Contains(b, []byte("old")) {
			t.Errorf("cut at %d: the slice has %q", to, b)
		}
		s.Release()
		must(t, l.Close())
	}
}

func TestALogThatIsResetForgetsItsProducers(t *testing.T) {
	disk := newDisk(t)
	x := newTxnLog(t, seglog.Config{FS: disk})
	x.send(7, 2, false)
	l, err := x.l.Reset(100)
	must(t, err)
	defer l.Close()
	for _, l := range []*seglog.Log{l, open(t, seglog.Config{FS: disk.Crash(rand.New(rand.NewPCG(1, 1)))})} {
		if l.LogStartOffset() != 100 || l.LogEndOffset() != 100 || l.LatestEpoch() != -1 || len(l.OpenTransactions()) > 0 {
			t.Errorf("offsets %d to %d, epoch %d, open %v", l.LogStartOffset(), l.LogEndOffset(), l.LatestEpoch(), l.OpenTransactions())
		}
	}
}

func TestAMarkerThatComesAgainDoesNotEndTheNextTransaction(t *testing.T) {
	x := newTxnLog(t, seglog.Config{FS: newDisk(t)})
	x.send(7, 1, false)
	abort := seglog.Marker{ProducerID: 7, Ticket: x.l.Ticket(7)}
	_, ended, err := x.l.EndTransaction(abort, 0, epochStart)
	if must(t, err); !ended {
		t.Fatal("the first was not written")
	}
	x.send(7, 1, false)
	if _, _, err := x.l.EndTransaction(abort, 0, epochStart); !errors.Is(err, seglog.ErrUnverified) || len(x.l.OpenTransactions()) != 1 {
		t.Errorf("the second: %v, open %v", err, x.l.OpenTransactions())
	}
}
