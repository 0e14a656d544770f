// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

// A sentBatch is a batch of a model producer that was not acknowledged yet.
type sentBatch struct {
	seq    int32
	values []int // rising, from batch to batch as well
	bytes  []byte
	err    error // of the answer
	at     seglog.Appended
}

var (
	errTooManyRecords = errors.New("too many records") // the client splits the batch
	errForGood        = errors.New("refused for good")
	errForNow         = errors.New("refused for now")
)

// A modelProducer is an idempotent client: at most five requests in flight on one
// connection, those without an answer sent again in order. It splits what is too
// large, and begins a new epoch after a batch that it has given up.
type modelProducer struct {
	id       int64
	epoch    int16
	next     int32 // sequence
	value    int
	waiting  []*sentBatch // in order, those in flight first
	inFlight int
	handled  int  // of those in flight: the log has answered, the client does not know yet
	gap      bool // a batch without an answer was given up: the next one may be out of order
	newEpoch bool // once nothing is in flight

	acked, failed []int
}

// A producerRun is a log that model producers write to, on a disk that keeps what is
// written, with a limit on the size of batches that changes.
type producerRun struct {
	t       *testing.T
	rng     *rand.Rand
	disk    *vfs.CrashMem
	log     *seglog.Log
	limit   int // records
	calm    bool
	clients []*modelProducer
}

func (r *producerRun) config() seglog.Config {
	return seglog.Config{FS: r.disk, SegmentBytes: 700}
}

// restart ends the log in good order or by a kill, and all connections with it.
func (r *producerRun) restart() {
	if r.rng.IntN(2) == 0 {
		must(r.t, r.log.Close())
	} else {
		r.disk = crashKeepingAll(r.t, r.disk)
	}
	r.log = open(r.t, r.config())
	for _, p := range r.clients {
		p.disconnect()
	}
}

func (p *modelProducer) disconnect() { p.inFlight, p.handled = 0, 0 }

func (p *modelProducer) produce(n int) {
	b := &sentBatch{seq: p.next}
	for range n {
		b.values = append(b.values, p.value)
		p.value++
	}
	p.next = seqPlus(p.next, n)
	p.waiting = append(p.waiting, b)
}

func seqPlus(s int32, n int) int32 { return int32((int64(s) + int64(n)) & math.MaxInt32) }

func (p *modelProducer) send() {
	if p.inFlight == min(5, len(p.waiting)) || p.newEpoch {
		return
	}
	b := p.waiting[p.inFlight]
	recs := make([]seglog.Record, len(b.values))
	for i, v := range b.values {
		recs[i].Value = strconv.AppendInt(nil, int64(v), 10)
	}
	b.at, b.err = seglog.Appended{}, nil
	b.bytes = seglog.BuildBatch(recs, seglog.WithProducer(p.id, p.epoch, b.seq))
	p.inFlight++
}

// handle has the log take the next request, or refuse it as the broker does.
func (r *producerRun) handle(p *modelProducer) {
	if p.handled == p.inFlight {
		return
	}
	b := p.waiting[p.handled]
	p.handled++
	switch {
	case len(b.values) > r.limit:
		b.err = errTooManyRecords
	case !r.calm && r.rng.IntN(12) == 0:
		b.err = errForNow
	case !r.calm && r.rng.IntN(20) == 0:
		b.err = errForGood
	default:
		b.at, b.err = r.log.Append(b.bytes, 0, epochStart)
	}
	if b.err != nil {
		if at, written := r.log.Refuse(b.bytes, epochStart); written {
			b.at, b.err = at, nil
		}
	}
}

// learn gives the client the oldest answer that it does not have yet.
func (r *producerRun) learn(p *modelProducer) {
	if p.handled == 0 {
		return
	}
	b := p.waiting[0]
	if b.err != nil && p.handled < p.inFlight {
		return // it looks at an error once all in flight have their answer
	}
	for _, later := range p.waiting[1:p.handled] {
		if b.err != nil && later.err == nil {
			r.t.Fatalf("producer %d: sequence %d was taken after %d had been refused: %v", p.id, later.seq, b.seq, b.err)
		}
	}
	switch {
	case b.err == nil:
		p.acked = append(p.acked, b.values...)
		r.stored(p, b)
		p.waiting, p.gap = p.waiting[1:], false
		p.inFlight--
		p.handled--
		return
	case errors.Is(b.err, seglog.ErrOutOfOrderSequence):
		if !p.gap {
			r.t.Fatalf("producer %d: its oldest batch is out of order: %v", p.id, b.err)
		}
		p.newEpoch = true
	case errors.Is(b.err, errTooManyRecords) && len(b.values) > 1:
		n := len(b.values) / 2
		p.waiting = slices.Insert(p.waiting, 1, &sentBatch{seq: seqPlus(b.seq, n), values: b.values[n:]})
		b.values = b.values[:n]
	case errors.Is(b.err, errForGood):
		p.failed = append(p.failed, b.values...)
		p.waiting, p.newEpoch = p.waiting[1:], true
	case !errors.Is(b.err, errForNow):
		r.t.Fatalf("producer %d, sequence %d: %v", p.id, b.seq, b.err)
	}
	p.disconnect()
}

// giveUp forgets the oldest batch without knowing whether it was written.
func (p *modelProducer) giveUp() {
	if p.inFlight == 0 && !p.newEpoch && len(p.waiting) > 0 {
		p.waiting, p.gap = p.waiting[1:], true
	}
}

func (p *modelProducer) beginEpoch() {
	if !p.newEpoch || p.inFlight > 0 {
		return
	}
	p.epoch, p.next, p.newEpoch, p.gap = p.epoch+1, 0, false, false
	for _, b := range p.waiting {
		b.seq = p.next
		p.next = seqPlus(p.next, len(b.values))
	}
}

// stored checks that the records are where the answer says.
func (r *producerRun) stored(p *modelProducer, b *sentBatch) {
	got := values(r.t, r.log, b.at.BaseOffset)
	for i, v := range b.values {
		if want := fmt.Sprintf("%d=%d", b.at.BaseOffset+int64(i), v); i >= len(got) || got[i] != want {
			r.t.Fatalf("producer %d: acknowledged as %s, the log has %v", p.id, want, got)
		}
	}
}

func (r *producerRun) step() {
	p := r.clients[r.rng.IntN(len(r.clients))]
	switch n := r.rng.IntN(100); {
	case n < 20:
		p.produce(1 + r.rng.IntN(8))
	case n < 45:
		p.send()
	case n < 65:
		r.handle(p)
	case n < 90:
		r.learn(p)
		p.beginEpoch()
	case n < 93:
		r.limit = 1 + r.rng.IntN(8)
	case n < 96:
		p.disconnect()
	case n < 98:
		p.giveUp()
	default:
		r.restart()
	}
}

// TestAcknowledgedIsWritten has idempotent producers send, split, repeat and give up
// batches through refusals, lost connections and restarts: all that was acknowledged
// is in the log, in order and once, and nothing that was refused for good.
func TestAcknowledgedIsWritten(t *testing.T) {
	seeds := uint64(150)
	if testkit.Long() {
		seeds = 20_000
	}
	for _, seed := range testkit.Seeds(t, seeds) {
		if !t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { runProducers(t, seed) }) {
			return
		}
	}
}

func runProducers(t *testing.T, seed uint64) {
	r := &producerRun{t: t, rng: rand.New(rand.NewPCG(seed, 5)), disk: newDisk(t), limit: 4}
	r.log = open(t, r.config())
	r.clients = []*modelProducer{{id: 1}, {id: 2, value: 1_000_000, next: math.MaxInt32 - 9}} // the second one is known elsewhere
	for range 300 {
		r.step()
	}
	r.calm, r.limit = true, math.MaxInt
	for _, p := range r.clients {
		for p.disconnect(); len(p.waiting) > 0; {
			p.beginEpoch()
			p.send()
			r.handle(p)
			r.learn(p)
		}
	}
	for _, p := range r.clients {
		r.checkWritten(p)
	}
}

func (r *producerRun) checkWritten(p *modelProducer) {
	written := map[int]bool{}
	last := -1
	for _, s := range values(r.t, r.log, 0) {
		var offset, v int
		if _, err := fmt.Sscanf(s, "%d=%d", &offset, &v); err != nil {
			r.t.Fatal(err)
		}
		if v/1_000_000 != int(p.id)-1 {
			continue
		}
		if v <= last {
			r.t.Fatalf("producer %d: %d comes after %d", p.id, v, last)
		}
		last, written[v] = v, true
	}
	for _, v := range p.acked {
		if !written[v] {
			r.t.Fatalf("producer %d: %d was acknowledged and is not in the log", p.id, v)
		}
	}
	for _, v := range p.failed {
		if written[v] {
			r.t.Fatalf("producer %d: %d was refused and is in the log", p.id, v)
		}
	}
}
