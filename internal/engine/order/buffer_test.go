// SPDX-License-Identifier: Apache-2.0

package order_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
)

func stamped(r plan.Raw, s order.Stamp) plan.Raw {
	r.Headers = append(slices.Clip(r.Headers), plan.Header{Key: order.Header, Value: s.Append(nil, r.Timestamp)})
	return r
}

// interleaved returns a partition whose writers have different speeds, and its records in the order of their keys.
func interleaved(rnd *rand.Rand, writers int32, n int) (log, sorted []plan.Raw) {
	queues := make([][]int, writers)
	for i := range n {
		r := plan.Raw{Key: fmt.Append(nil, i), Timestamp: rnd.Int64N(1000), Epoch: -1}
		if rnd.IntN(4) > 0 {
			r.Value = bytes.Repeat([]byte{byte(i)}, rnd.IntN(1<<rnd.IntN(13)))
		}
		if rnd.IntN(4) == 0 {
			r.Headers = []plan.Header{{Key: "null"}, {Key: "", Value: []byte{}}, {Key: order.Header, Value: []byte("the user's")}}
		}
		w := rnd.Int32N(writers)
		sorted, queues[w] = append(sorted, r), append(queues[w], i)
	}
	for len(log) < n {
		if w := min(rnd.Int32N(writers), rnd.Int32N(writers)); len(queues[w]) > 0 {
			i := queues[w][0]
			queues[w], sorted[i].Offset = queues[w][1:], int64(2*len(log))
			log = append(log, stamped(sorted[i], order.Stamp{Writer: w, Key: order.Key{Time: int64(i / 3), Offset: int64(i)}}))
		}
	}
	return log, sorted
}

// A reader takes what its writers have promised, and after a crash goes on from its last commit.
type reader struct {
	*order.Buffer
	cursor order.Cursor
	next   int64
	taken  []plan.Raw
	reuses bool // it copies its records, so that their memory is used again
}

func (r *reader) take(t *testing.T, upTo order.Key) {
	from := len(r.taken)
	for e := r.First(order.Always); e != nil && !upTo.Before(&e.Key); e = r.First(order.Always) {
		var record plan.Raw
		var entry order.Entry
		if err := r.Take(e, &entry, &record); err != nil || entry.Number != int64(len(r.taken)) {
			t.Fatalf("record %d has the number %d; error: %v", len(r.taken), entry.Number, err)
		}
		r.cursor.Pass(&entry)
		r.taken = append(r.taken, record)
	}
	if r.reuses {
		for i := from; i < len(r.taken); i++ {
			record := &r.taken[i]
			record.Key, record.Value = bytes.Clone(record.Key), bytes.Clone(record.Value)
			plan.OwnHeaders(record, true)
		}
	}
	r.Recycle(r.reuses)
}

func (r *reader) restart(space *order.Space) {
	first, _ := r.Oldest()
	r.next = min(r.next, first)
	r.Close()
	r.cursor = order.ReadCursor(r.cursor.Append(nil, r.next), r.next)
	r.Buffer = order.NewBuffer(space, &r.cursor)
}

func TestABufferSortsThroughSpillsAndRestarts(t *testing.T) {
	spilled := int64(0)
	for _, seed := range testkit.Seeds(t, 100) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		space := &order.Space{Limit: 1 << rnd.IntN(18), Chunk: 1 << (8 + rnd.IntN(5)), Dir: t.TempDir()}
		writers := 1 + rnd.Int32N(9)
		log, want := interleaved(rnd, writers, 500)
		r := &reader{cursor: order.NewCursor(0), reuses: rnd.IntN(2) == 0}
		for r.Buffer = order.NewBuffer(space, &r.cursor); r.next < int64(2*len(log)); {
			batch := slices.Clone(log[r.next/2 : min(int(r.next/2)+1+rnd.IntN(40), len(log))])
			if err := r.Add(batch, 0, &r.cursor); err != nil {
				t.Fatal(err)
			}
			r.next += int64(2 * len(batch))
			r.take(t, r.Promised(writers))
			_, disk := space.Used()
			if spilled += disk; rnd.IntN(20) == 0 {
				r.restart(space)
			}
		}
		r.take(t, order.MaxKey)
		if diff := cmp.Diff(want, r.taken, cmp.Comparer(func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) })); diff != "" {
			t.Fatalf("seed %d (-want +got):\n%s", seed, diff)
		}
		files, _ := os.ReadDir(space.Dir)
		if memory, disk := space.Used(); memory != 0 || disk != 0 || len(files) > 0 {
			t.Fatalf("seed %d: %d bytes of memory, %d of disk and %d files are left", seed, memory, disk, len(files))
		}
	}
	if spilled == 0 {
		t.Error("nothing has spilled")
	}
}

func TestABufferThatCannotSpillSaysSo(t *testing.T) {
	log, _ := interleaved(testkit.Rand(t), 1, 100)
	done := order.NewCursor(0)
	b := order.NewBuffer(&order.Space{Chunk: 256, Dir: filepath.Join(t.TempDir(), "gone")}, &done)
	defer b.Close()
	if err := b.Add(log, 0, &done); err == nil || !strings.Contains(err.Error(), "gone") {
		t.Errorf("error = %v, want one that names the directory", err)
	}
}

// BenchmarkBuffer passes records of four writers through a buffer that holds some megabytes, 512 at a time.
func BenchmarkBuffer(b *testing.B) {
	const piece, writers, waiting = 512, 4, 64
	done := order.NewCursor(0)
	buffer := order.NewBuffer(&order.Space{Limit: 1 << 30, Chunk: 64 << 10}, &done)
	defer buffer.Close()
	key, value := make([]byte, 10), make([]byte, 200)
	records, entries, headers := make([]plan.Raw, piece), make([]order.Entry, piece), make([]plan.Header, piece)
	var pieces int64
	add := func() {
		stamp := order.Stamp{Writer: int32(pieces % writers)}
		for i := range int64(piece) {
			n := pieces/writers*piece + i
			stamp.Key = order.Key{Time: 1<<40 + n/12, Partition: stamp.Writer, Offset: 1<<18 + 4*n, Path: 1 << 60}
			headers[i] = plan.Header{Key: order.Header, Value: stamp.Append(headers[i].Value[:0], stamp.Key.Time)}
			records[i] = plan.Raw{Key: key, Value: value, Headers: headers[i : i+1], Timestamp: stamp.Key.Time, Offset: pieces*piece + i}
		}
		if pieces++; buffer.Add(records, pieces, &done) != nil {
			b.Fatal("the buffer has spilled")
		}
	}
	for range waiting {
		add()
	}
	for b.Loop() {
		add()
		buffer.Recycle(true)
		for i := range records {
			if err := buffer.Take(buffer.First(order.Always), &entries[i], &records[i]); err != nil {
				b.Fatal(err)
			}
		}
	}
}
