// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A ringScene has logs that share a ring, and counts the reads of their files.
type ringScene struct {
	*testing.T
	recent *seglog.Recent
	logs   []*seglog.Log
	reads  atomic.Int64
}

func newRingScene(t *testing.T, logs, ringBytes int, segmentBytes int64) *ringScene {
	s := &ringScene{T: t, recent: seglog.NewRecent(ringBytes)}
	disk := vfs.Faults(newDisk(t), func(op vfs.Op) error {
		if op.Kind == vfs.OpRead {
			s.reads.Add(1)
		}
		return nil
	})
	for i := range logs {
		s.logs = append(s.logs, open(t, seglog.Config{FS: disk, Dir: fmt.Sprint("/data/t-", i), Recent: s.recent, SegmentBytes: segmentBytes}))
	}
	return s
}

// read reads a log from an offset on in pieces of a length, compares that with its file, and returns how often the slice has read the file.
func (s *ringScene) read(l *seglog.Log, from int64, piece int) int64 {
	before := s.reads.Load()
	part, err := l.Slice(from, 1<<20, math.MaxInt64, true)
	defer part.Release()
	got := make([]byte, part.Len())
	for at := 0; err == nil && at < len(got); at += piece {
		_, err = part.ReadAt(got[at:min(at+piece, len(got))], int64(at))
	}
	reads := s.reads.Load() - before
	want, fileErr := l.Read(from, part.Len(), part.NextOffset, true)
	if err != nil || fileErr != nil || len(got) == 0 || !bytes.Equal(got, want.Data) {
		s.Errorf("from %d the slice has other bytes than the file: %d, %v; %d, %v", from, len(got), err, len(want.Data), fileErr)
	}
	return reads
}

// round appends a batch of n records to each log, reads them, and returns the reads of files.
func (s *ringScene) round(n int) (reads int64) {
	for i, l := range s.logs {
		appendBatch(s, l, batch(fmt.Sprint(i), n, 1))
	}
	for _, l := range s.logs {
		reads += s.read(l, l.LogEndOffset()-1, 1<<20)
	}
	return reads
}

func TestAReaderThatKeepsUpReadsShortBatchesFromMemory(t *testing.T) {
	s := newRingScene(t, 1, 0, 0)
	if reads := s.round(10); reads != 1 || s.recent.Served() != 0 {
		t.Errorf("a log without a reader: %d reads of the file, %d bytes from the ring", reads, s.recent.Served())
	}
	first := s.logs[0].Size()
	for i := range 1000 {
		if reads := s.round(1 + i%50); reads != 0 {
			t.Fatalf("batch %d took %d reads of the file", i, reads)
		}
	}
	if got, want := s.recent.Served(), uint64(s.logs[0].Size()-first); got != want {
		t.Errorf("%d bytes were served, want %d", got, want)
	}
	if reads := s.round(1000); reads != 1 {
		t.Errorf("a long batch took %d reads of the file", reads)
	}
}

func TestBatchesAreNotCopiedForAReaderThatHasLeft(t *testing.T) {
	s := newRingScene(t, 1, 0, 0)
	s.round(1)
	for range 20 {
		appendBatch(t, s.logs[0], batch("unread", 1, 1))
	}
	if reads := s.round(1); reads != 1 {
		t.Errorf("%d reads of the file", reads)
	}
}

func TestTheRingGrowsForItsReadersUpToItsBound(t *testing.T) {
	const logs, records = 100, 250 // over 400 KiB a round
	for most, fits := range map[int]bool{1 << 20: true, 256 << 10: false} {
		s := newRingScene(t, logs, most, 0)
		s.round(records)
		if reads := s.round(records); reads < logs/2 {
			t.Errorf("a new ring left only %d reads of files", reads)
		}
		s.round(records)
		if reads := s.round(records); fits != (reads == 0) || reads > logs/2 {
			t.Errorf("a ring of at most %d bytes left %d reads of files", most, reads)
		}
	}
}

func TestTheRingHasTheBytesOfTheFiles(t *testing.T) {
	for _, writers := range []int{1, 4} {
		s := newRingScene(t, 40, 200_000, 100_000)
		var wg sync.WaitGroup
		for seed := range writers {
			wg.Go(func() {
				random := rand.New(rand.NewPCG(uint64(seed), 0))
				for i := 0; i < 4000/writers && !t.Failed(); i++ {
					l := s.logs[random.IntN(1+random.IntN(len(s.logs)))]
					if _, err := l.Append(batch(fmt.Sprint(i), 1+random.IntN(1+random.IntN(500)), 1), 0, epochStart); err != nil {
						t.Error(err)
					}
					s.read(l, max(0, l.LogEndOffset()-1-random.Int64N(600)), 100+random.IntN(5000))
				}
			})
		}
		if wg.Wait(); s.recent.Served() < 1<<20 {
			t.Errorf("only %d bytes came from the ring", s.recent.Served())
		}
	}
}
