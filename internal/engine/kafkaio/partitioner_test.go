// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio/accumulator"
)

func TestKeysGoWhereTheClientsOwnPartitionerSendsThem(t *testing.T) {
	ours, theirs := partitioner{}.ForTopic("t"), kgo.StickyKeyPartitioner(nil).ForTopic("t")
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		key := make([]byte, rnd.IntN(40))
		for i := range key {
			key[i] = byte(rnd.Uint32())
		}
		n := 1 + rnd.IntN(50)
		r := &kgo.Record{Key: key, Partition: AnyPartition}
		if got, want := ours.Partition(r, n), theirs.Partition(r, n); got != want {
			t.Errorf("key %x of %d partitions: %d, want %d", key, n, got, want)
		}
	}
	if got := ours.Partition(&kgo.Record{Key: []byte("k"), Partition: 3}, 50); got != 3 {
		t.Errorf("a record for partition 3 goes to %d", got)
	}
}

func TestAModulusGivesTheRemainderOfAnyHash(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, n := range []uint32{1, 2, 3, 4, 12, 1000, 1 << 16, 99_991, math.MaxInt32} {
		hashes := []uint32{0, n - 1, n, math.MaxInt32}
		for range 2000 {
			hashes = append(hashes, rnd.Uint32()>>1)
		}
		for _, hash := range hashes {
			if got := newModulus(int(n)).of(hash); got != int32(hash%n) {
				t.Fatalf("%d modulo %d is %d, want %d", hash, n, got, hash%n)
			}
		}
	}
}

func TestAppendingAllocatesNothingInTheLongRun(t *testing.T) {
	l := &recordProducer{budget: newBudget(1 << 40), acks: accumulator.NewAckGroup(), closed: make(chan struct{})}
	key, value := make([]byte, 10), make([]byte, 90)
	fill := func() {
		for range 10 * slabRecords {
			if l.cur == nil || !l.cur.fits(100) {
				if err := l.nextSlab(100); err != nil {
					t.Fatal(err)
				}
			}
			l.cur.add(key, value, nil)
			l.cur.release(1) // acknowledged
		}
		l.retire()
	}
	if allocs := testing.AllocsPerRun(5, fill); allocs > 2 {
		t.Errorf("%v allocations for %d records, want at most 2", allocs, 10*slabRecords)
	}
}
