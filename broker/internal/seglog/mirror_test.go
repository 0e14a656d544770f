// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/broker/internal/seglog"
)

// foreign returns a batch of two records as another cluster has stored it.
func foreign(name string, offset int64) []byte {
	b := batch(name, 2, 1000, seglog.WithProducer(7, 0, 0))
	binary.BigEndian.PutUint64(b, uint64(offset))
	binary.BigEndian.PutUint32(b[12:], 99)
	return b
}

func TestAMirrorBeginsFarFromZeroAndIgnoresABatchThatIsCutOff(t *testing.T) {
	const far = 1 << 40
	disk := newDisk(t)
	l := open(t, seglog.Config{FS: disk})
	_, records, err := l.Mirror(slices.Concat(foreign("a", far), foreign("b", far+2)[:70]), 3, epochStart)
	must(t, err)
	flush(t, l)
	again := open(t, seglog.Config{FS: disk.Crash(rand.New(rand.NewPCG(1, 1)))})
	for _, l := range []*seglog.Log{l, again} {
		r, err := l.Read(0, 1<<20, far+2, true)
		must(t, err)
		if h, ok, err := seglog.FirstBatch(r.Data); !ok || records != 2 || h.BaseOffset != far || h.LeaderEpoch != 3 || r.EndOffset != far+2 {
			t.Errorf("%d records; the log ends at %d and begins with %+v, %v", records, r.EndOffset, h, err)
		}
		_, err = l.DeleteRecords(far)
		must(t, err)
	}
}

func TestAMirrorRefusesADamagedBatch(t *testing.T) {
	l, damaged := open(t, seglog.Config{FS: newDisk(t)}), foreign("a", 0)
	damaged[len(damaged)-2]++
	if _, _, err := l.Mirror(damaged, 0, epochStart); !errors.Is(err, seglog.ErrCorruptBatch) || l.LogEndOffset() != 0 {
		t.Errorf("Mirror: %v, and the log ends at %d", err, l.LogEndOffset())
	}
}

// The last batch that a mirror has taken is found to be its last one.
func FuzzMirror(f *testing.F) {
	f.Add(foreign("a", 5))
	f.Add(slices.Concat(foreign("a", 0), foreign("b", 2), foreign("c", 4)[:20]))
	f.Fuzz(func(t *testing.T, data []byte) {
		l := open(t, seglog.Config{FS: newDisk(t)})
		n, _, err := l.Mirror(slices.Clone(data), 0, epochStart)
		if err != nil || n == 0 {
			return
		}
		var last []byte
		must(t, eachBatch(data[:n], func(b []byte) error { last = slices.Clone(b); return nil }))
		h, _, err := seglog.FirstBatch(last)
		must(t, err)
		if same, err := l.EndsWith(last, h); !same || err != nil {
			t.Errorf("EndsWith = %v, %v", same, err)
		}
	})
}
