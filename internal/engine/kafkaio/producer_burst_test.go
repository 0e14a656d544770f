// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// takenInBurst offers a record to the short way of d.
func takenInBurst(d *kafkaio.Dest, key, value []byte) bool {
	return d.InBursts(1000, func([]byte, []byte, int64, []plan.Header) error { return errors.ErrUnsupported })(key, value, 1, nil) == nil
}

func TestABurstLeavesARecordAboveTheLimitToTheOtherWay(t *testing.T) {
	k := open(t, bundled(t))
	create(t, k, "long", 1, nil)
	l, d := k.Producer(), kafkaio.NewDest("long", 0)
	l.(kafkaio.BurstProducer).BeginBurst()
	defer l.(kafkaio.BurstProducer).EndBurst()
	if err := l.Append(d, nil, nil, 1, nil); err != nil || !takenInBurst(d, nil, make([]byte, 800)) || takenInBurst(d, nil, make([]byte, 1000)) {
		t.Errorf("the burst must take a record of 800 bytes, and none of 1000: %v", err)
	}
}

// The budget is smaller than a burst, batches are due at once, and two destinations share each partition.
func TestBurstsKeepTheOrderOfEachPartition(t *testing.T) {
	const parts, records = 3, 30_000
	cfg := bundled(t)
	cfg.MaxInFlight, cfg.Linger, cfg.Extra = 128<<10, kafkaio.NoLinger, []kgo.Opt{kgo.ProducerBatchMaxBytes(8000)}
	k := open(t, cfg)
	id := create(t, k, "bursts", parts, nil).ID
	l, rng := k.Producer(), rand.New(rand.NewPCG(1, 2))
	byKey, fixed := kafkaio.NewDest("bursts", kafkaio.AnyPartition), []*kafkaio.Dest{}
	for num := range int32(parts) {
		fixed = append(fixed, kafkaio.NewDest("bursts", num))
	}
	var want [parts][]string
	var last [parts]int64 // offset of the fixed destination's last record
	var key []byte
	for i := 0; i < records; {
		l.(kafkaio.BurstProducer).BeginBurst()
		for end := i + rng.IntN(2000); i < end; i++ {
			if i/500%2 == 0 || rng.IntN(40) == 0 { // else the streak goes on
				key = fmt.Append(nil, rng.IntN(50))
			}
			d := byKey
			num := kafkaio.PartitionFor(key, parts)
			if rng.IntN(4) == 0 {
				d, last[num] = fixed[num], int64(len(want[num]))
			}
			want[num] = append(want[num], fmt.Sprint(i))
			if i%7 > 0 && takenInBurst(d, key, fmt.Append(nil, i)) {
				continue
			}
			if err := l.Append(d, key, fmt.Append(nil, i), int64(i), nil); err != nil {
				t.Fatal(err)
			}
		}
		l.(kafkaio.BurstProducer).EndBurst()
	}
	if err := barrier(t, l); err != nil {
		t.Fatal(err)
	}
	for num, values := range want {
		got, _ := read(t, k.Read(kafkaio.Partition{Topic: "bursts", Num: int32(num)}, id, 0, int64(len(values))))
		if len(got) != len(values) || fixed[num].Last() != last[num] {
			t.Fatalf("partition %d has %d records and acknowledged %d, want %d and %d", num, len(got), fixed[num].Last(), len(values), last[num])
		}
		for i, r := range got {
			if string(r.Value) != values[i] {
				t.Fatalf("partition %d has %s at offset %d, want %s", num, r.Value, i, values[i])
			}
		}
	}
}

func TestALaneThatIsClosedInABurstReturnsItsBudget(t *testing.T) {
	cfg := bundled(t)
	cfg.MaxInFlight, cfg.Linger = 128<<10, time.Minute
	k := open(t, cfg)
	create(t, k, "closed", 1, nil)
	for range 5 { // each would keep a part of the budget
		l, d := k.Producer(), kafkaio.NewDest("closed", 0)
		l.(kafkaio.BurstProducer).BeginBurst()
		giveUp := time.AfterFunc(time.Minute, l.Close)
		for range 3 {
			if err := l.Append(d, nil, make([]byte, 15_000), 1, nil); err != nil {
				t.Fatalf("the budget is used up: %v", err)
			}
		}
		giveUp.Stop()
		if l.Close(); takenInBurst(d, nil, nil) {
			t.Fatal("a closed lane has taken a record")
		}
		l.(kafkaio.BurstProducer).EndBurst()
		if err := barrier(t, l); err == nil {
			t.Fatal("a closed lane has acknowledged its records")
		}
	}
}

// Another goroutine would write into a batch that the lane's own has borrowed.
func TestADestinationThatHasLeftTakesNoPartInTheLanesBursts(t *testing.T) {
	k := open(t, bundled(t))
	create(t, k, "left", 1, nil)
	l, stays, leaves := k.Producer(), kafkaio.NewDest("left", 0), kafkaio.NewDest("left", 0)
	if err := errors.Join(l.Append(leaves, nil, nil, 1, nil), barrier(t, l)); err != nil {
		t.Fatal(err)
	}
	leaves.LeaveProducer()
	l.(kafkaio.BurstProducer).BeginBurst()
	defer l.(kafkaio.BurstProducer).EndBurst()
	if err := l.Append(stays, nil, nil, 1, nil); err != nil || !takenInBurst(stays, nil, nil) {
		t.Fatalf("the lane has not borrowed the batch: %v", err)
	}
	if takenInBurst(leaves, nil, nil) {
		t.Error("the lane has taken the record")
	}
}

func TestAStreakEndsWhenItsDestinationChangesLanes(t *testing.T) {
	k := open(t, bundled(t))
	create(t, k, "moved", 1, nil)
	old, l, stays, moves := k.Producer(), k.Producer(), kafkaio.NewDest("moved", 0), kafkaio.NewDest("moved", 0)
	burst(t, old, moves, 100, nil)
	if err := barrier(t, old); err != nil {
		t.Fatal(err)
	}
	moves.LeaveProducer()
	old.(kafkaio.BurstProducer).BeginBurst()
	defer old.(kafkaio.BurstProducer).EndBurst()
	if err := old.Append(stays, nil, nil, 1, nil); err != nil {
		t.Fatal(err)
	}
	burst(t, l, moves, 100, nil)
	if err := barrier(t, l); err != nil || moves.Last() != 199 {
		t.Errorf("the last record that the new lane has written is at %d, want 199: %v", moves.Last(), err)
	}
}

func TestRecordsOfABurstFillTheLane(t *testing.T) {
	cfg := bundled(t)
	cfg.Linger = time.Minute
	k := open(t, cfg)
	create(t, k, "filled", 1, nil)
	l := k.Producer()
	if burst(t, l, kafkaio.NewDest("filled", 0), 200, make([]byte, 800)); !l.(kafkaio.PacedProducer).Full(nil) {
		t.Error("a new lane is not full with 160 KB")
	}
}

// burst appends so many records in one.
func burst(t *testing.T, l kafkaio.Producer, d *kafkaio.Dest, records int, value []byte) {
	l.(kafkaio.BurstProducer).BeginBurst()
	defer l.(kafkaio.BurstProducer).EndBurst()
	send := d.InBursts(1000, func(key, value []byte, timestamp int64, headers []plan.Header) error {
		return l.Append(d, key, value, timestamp, headers)
	})
	for range records {
		if err := send(nil, value, 1, nil); err != nil {
			t.Fatal(err)
		}
	}
}

type writtenBytes struct{ atomic.Int64 }

func (n *writtenBytes) OnBrokerWrite(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	n.Add(int64(bytes))
}

func TestAHookOfTheClientIsToldTheBytesOfBatches(t *testing.T) {
	const size = 100_000
	var written writtenBytes
	cfg := bundled(t)
	cfg.Extra = []kgo.Opt{kgo.WithHooks(&written), kgo.ProducerBatchCompression(kgo.NoCompression())}
	k := open(t, cfg)
	create(t, k, "counted", 1, nil)
	l := k.Producer()
	if err := errors.Join(l.Append(kafkaio.NewDest("counted", 0), nil, make([]byte, size), 1, nil), barrier(t, l)); err != nil {
		t.Fatal(err)
	}
	if n := written.Load(); n < size {
		t.Errorf("the hook was told of %d bytes", n)
	}
}
