// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/crc"
)

// queueOf returns a queue with two batches of five records, in pieces of two. The first claims to have so many.
func queueOf(t *testing.T, claimed uint32) *queue {
	t.Helper()
	q := &queue{backpressure: newBackpressure(), memory: &memory{}, limit: 1 << 20}
	for _, n := range []uint32{claimed, 5} {
		var b batch.Builder
		for i := range byte(5) {
			b.Add([]byte{'a' + i}, []byte("v"), 1, nil)
		}
		bytes := b.Finish(batch.Producer{}, 0, nil, nil)
		binary.BigEndian.PutUint32(bytes[57:], n)
		binary.BigEndian.PutUint32(bytes[17:], crc.Sum(bytes[21:]))
		f, err := batch.Begin(bytes, 0, nil, nil, 2)
		if err != nil {
			t.Fatal(err)
		}
		q.push(kafkaio.Batch{Records: f.Records, More: f.More, Next: f.Next, Bytes: f.Bytes})
	}
	return q
}

func TestAQueueIsNotEmptyBeforeItsLastPiece(t *testing.T) {
	q := queueOf(t, 5)
	for i, want := range []struct{ first, next int64 }{{0, 0}, {2, 0}, {4, 5}, {0, 0}, {2, 0}, {4, 5}} {
		b, err := q.take()
		if empty, _ := q.empty(); err != nil || b.Records[0].Offset != want.first || b.Next != want.next || empty != (i == 5) {
			t.Fatalf("piece %d is %+v, %v; the queue is empty: %v", i, b, err, empty)
		}
		q.done(b.Bytes)
	}
	if left := q.memory.queued.Load(); left != 0 {
		t.Errorf("%d bytes still count as queued", left)
	}
}

func TestNothingIsTakenBehindRecordsThatCannotBeDecoded(t *testing.T) {
	q := queueOf(t, 6)
	var err error
	for range 3 {
		_, err = q.take()
	}
	if b, _ := q.take(); !errors.Is(err, batch.ErrCorrupt) || b.Records != nil {
		t.Errorf("a batch that lacks a record gives %v, and then %d records", err, len(b.Records))
	}
}

func TestAQueueShowsTheKeysThatAreNotTaken(t *testing.T) {
	for claimed, left := range map[uint32][]string{5: {"abcdeabcde", "cdeabcde", "eabcde", "abcde", "cde", "e", ""}, 6: {"abcde"}} {
		q := queueOf(t, claimed)
		for _, want := range left {
			if got := bytes.Join(slices.Collect(q.Keys), nil); string(got) != want {
				t.Fatalf("the keys are %s, want %s", got, want)
			}
			if _, err := q.take(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
