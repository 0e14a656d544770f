// SPDX-License-Identifier: Apache-2.0

package accumulator

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/testkit"
)

// A sink notes the last offset that it is told of.
type sink struct{ last int64 }

func (s *sink) Acked(offset int64) { s.last = offset }

// lane is an outbox with a clock and leaders.
type lane struct {
	*Accumulator
	now    time.Time
	leader map[int32]int32 // by partition
	flight *AckGroup
	dest   *sink
}

func newLane(linger time.Duration) *lane {
	return &lane{
		Accumulator: New(linger), now: time.Unix(1000, 0), flight: NewAckGroup(), dest: &sink{},
		leader: map[int32]int32{0: 1, 1: 1, 2: 2},
	}
}

// sizeOf is at most what a record with a value and no key takes as a batch of its own.
func sizeOf(value string) int { return 102 + len(value) }

func (l *lane) append(num int32, value string, limit int) {
	q := l.Queue(assign.Partition{Topic: "t", Num: num}, limit)
	size := sizeOf(value)
	if !q.HasRoom(size) {
		l.Begin(q, l.flight, l.now, 0)
	}
	q.Add(l.dest, size, nil, []byte(value), 1, nil)
}

func (l *lane) take() ([]*Request, time.Time) {
	return l.Take(l.now, func(p assign.Partition) int32 { return l.leader[p.Num] })
}

// contents returns the sequences and values of a request's batches.
func contents(t *testing.T, r *Request) []string {
	t.Helper()
	var got []string
	for _, b := range r.Batches {
		got = append(got, fmt.Sprintf("%d@%d", b.Partition().Num, b.sequence))
		got = append(got, values(t, b.Encode(batch.Producer{}, nil))...)
	}
	return got
}

func values(t *testing.T, b []byte) []string {
	t.Helper()
	f, err := batch.Decode(b, 0, nil, kgo.DefaultDecompressor())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range f.Records {
		got = append(got, string(r.Value))
	}
	return got
}

func (l *lane) expect(t *testing.T, what string, want ...[]string) []*Request {
	t.Helper()
	out, _ := l.take()
	var got [][]string
	for _, r := range out {
		got = append(got, contents(t, r))
	}
	if !slices.EqualFunc(got, want, slices.Equal[[]string]) {
		t.Fatalf("%s: %q is sent, want %q", what, got, want)
	}
	return out
}

func TestABatchWaitsForItsLinger(t *testing.T) {
	l := newLane(10 * time.Millisecond)
	l.append(0, "a", 1000)
	l.expect(t, "at once")
	if _, next := l.take(); !next.Equal(l.now.Add(10 * time.Millisecond)) {
		t.Errorf("the next look is at %v, want in 10 ms of %v", next, l.now)
	}
	l.now = l.now.Add(9 * time.Millisecond)
	l.append(0, "b", 1000)
	l.append(1, "c", 1000)
	l.append(2, "d", 1000)
	l.expect(t, "after 9 ms")
	l.now = l.now.Add(time.Millisecond)
	l.expect(t, "after 10 ms, with the other batch for its broker", []string{"0@0", "a", "b", "1@0", "c"})
	l.SealAll()
	l.expect(t, "at a barrier", []string{"2@0", "d"})
}

func TestAnIdleLaneSendsAtOnceButNoMoreOftenThanItLingers(t *testing.T) {
	l, sent := newLane(10*time.Millisecond), 0
	offer := func(after time.Duration) (atOnce bool) {
		l.now = l.now.Add(after)
		l.append(0, "a", 100_000)
		woken := l.Idle(l.now)
		out, _ := l.take()
		l.finish(out)
		sent += len(out)
		return woken && len(out) == 1
	}
	for i, ms := range []time.Duration{0, 10, 12, 7, 11, 9, 1000} {
		if !offer(ms * time.Millisecond) {
			t.Fatalf("batch %d lingers", i)
		}
	}
	sent = 0
	for range 1000 {
		offer(time.Millisecond)
	}
	if sent < 99 || sent > 101 {
		t.Errorf("%d requests in 100 lingers", sent)
	}
}

func TestTheBatchOfAnIdleLaneTakesRecordsUntilItCanBeSent(t *testing.T) {
	l := newLane(10 * time.Millisecond)
	var first []*Request
	for i, v := range []string{"a", "b", "c"} {
		l.now = l.now.Add(6 * time.Millisecond)
		l.append(0, v, 1000)
		if l.Idle(l.now); i == 0 {
			first = l.expect(t, "at once", []string{"0@0", "a"})
		}
	}
	l.finish(first)
	l.expect(t, "when the request has returned", []string{"0@1", "b", "c"})
}

func TestAFullBatchWaitsForNothing(t *testing.T) {
	l := newLane(time.Hour)
	size := sizeOf("a")
	for _, v := range []string{"a", "b", "c"} {
		l.append(0, v, size+70) // a batch with one record has 69 bytes
	}
	s := l.expect(t, "two are a batch", []string{"0@0", "a", "b"})
	l.Remove(s[0].Batches[0])
	l.Returned(s[0])
	l.expect(t, "the rest")
	l.Hurry = true
	l.expect(t, "the rest, in a hurry", []string{"0@2", "c"})
}

func TestABatchIsSentAgainBeforeTheNextOne(t *testing.T) {
	l := newLane(0)
	l.append(0, "a", 1000)
	s := l.expect(t, "the first", []string{"0@0", "a"})
	l.append(0, "b", 1000)
	l.append(2, "x", 1000)
	l.expect(t, "beside one that is under way", []string{"2@0", "x"})
	l.Retry(s[0].Batches[0], l.now.Add(time.Second))
	l.Returned(s[0])
	l.expect(t, "at once after a failure")
	l.now = l.now.Add(time.Second)
	l.leader[0] = 2
	s = l.expect(t, "later, to another broker", []string{"0@0", "a"})
	if s[0].Node != 2 {
		t.Errorf("it goes to broker %d, want 2", s[0].Node)
	}
	l.Remove(s[0].Batches[0])
	l.Returned(s[0])
	l.expect(t, "the next", []string{"0@1", "b"})
}

func TestABrokerHasFiveRequestsAtMost(t *testing.T) {
	l := newLane(0)
	var under []*Request
	for num := range int32(2 * maxRequests) {
		l.leader[num] = 1
		l.append(num, "v", 1000)
		out, _ := l.take()
		under = append(under, out...)
	}
	if len(under) != maxRequests {
		t.Fatalf("%d requests are under way, want %d", len(under), maxRequests)
	}
	l.Remove(under[0].Batches[0])
	l.Returned(under[0])
	if out, _ := l.take(); len(out) != 1 || len(out[0].Batches) != maxRequests {
		t.Errorf("then %d requests follow, want 1 with what has waited", len(out))
	}
}

func TestTheRecordsOfARefusedBatchTakeItsPlace(t *testing.T) {
	l := newLane(0)
	for _, v := range []string{"a", "b", "c"} {
		l.append(0, v, 1000)
	}
	r := l.expect(t, "all", []string{"0@0", "a", "b", "c"})[0]
	l.append(0, "d", 1000)
	records, err := r.Batches[0].Records()
	if err != nil || len(records) != 3 || records[2].Dest != Destination(l.dest) {
		t.Fatalf("%d records, %v", len(records), err)
	}
	l.Replace(r.Batches[0], [][]Record{records[:1], records[2:]})
	l.Returned(r)
	for _, want := range [][]string{{"0@0", "a"}, {"0@1", "c"}, {"0@2", "d"}} {
		r := l.expect(t, "then", want)[0]
		r.Batches[0].Acked(7)
		if l.dest.last != 7 {
			t.Errorf("the destination is told of offset %d, want 7", l.dest.last)
		}
		l.Remove(r.Batches[0])
		l.Returned(r)
	}
}

func TestWhatIsUnderWayIsNotDropped(t *testing.T) {
	l := newLane(0)
	l.append(0, "a", 1000)
	l.take()
	l.append(0, "b", 1000)
	l.append(1, "c", 1000)
	if gone := l.Drop(); len(gone) != 2 {
		t.Errorf("%d batches are dropped, want 2", len(gone))
	}
	if q := l.Queue(assign.Partition{Topic: "t", Num: 0}, 0); len(q.sealed) != 1 || !q.inFlight {
		t.Error("what is under way is gone")
	}
}

func TestSequencesStartAnewAfterTheHighest(t *testing.T) {
	if got := sequenceAfter(0x7fffffff-1, 3); got != 1 {
		t.Errorf("after 3 records from the last but one comes %d, want 1", got)
	}
}

// Whatever is lost on the way, there or back, each partition has what was appended to it, in
// order and once, by a broker that takes each sequence once.
func TestNothingIsLostTwiceOrOvertakes(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		l := newLane(time.Duration(rng.IntN(3)) * 5 * time.Millisecond)
		want, got := map[int32][]string{}, map[int32][]string{}
		sequence := map[int32]int32{}
		var under []*Request
		left := 300
		for step := 0; left > 0 || len(l.active) > 0 || len(under) > 0; step++ {
			if step > 100_000 {
				t.Fatalf("seed %d: it does not end", seed)
			}
			switch l.now = l.now.Add(time.Duration(rng.IntN(4)) * time.Millisecond); {
			case left > 0 && rng.IntN(3) > 0:
				left--
				num, v := rng.Int32N(3), fmt.Sprint(left)
				l.append(num, v, 400)
				want[num] = append(want[num], v)
			case rng.IntN(20) == 0:
				l.SealAll()
			case rng.IntN(30) == 0:
				l.leader[rng.Int32N(3)] = rng.Int32N(4) - 1
			case len(under) > 0 && rng.IntN(2) == 0:
				i := rng.IntN(len(under))
				s := under[i]
				under = slices.Delete(under, i, i+1)
				var done []*Batch
				for _, b := range s.Batches {
					num, sent := b.Partition().Num, b.Encode(batch.Producer{ID: 1}, nil)
					fate := rng.IntN(4)
					if s.Node >= 0 && s.Node == l.leader[num] && fate > 0 {
						switch b.sequence {
						case sequence[num]:
							got[num] = append(got[num], values(t, sent)...)
							sequence[num] += b.builder.Records()
						default:
							if b.sequence > sequence[num] {
								t.Fatalf("seed %d: sequence %d comes after %d", seed, b.sequence, sequence[num])
							}
						}
						if fate > 1 {
							l.Remove(b)
							done = append(done, b)
							continue
						}
					}
					if s.Node >= 0 { // else it goes on at once
						l.Retry(b, l.now.Add(100*time.Millisecond<<min(b.Tries, 4)))
					}
				}
				l.Returned(s)
				for _, b := range done {
					l.Recycle(b)
				}
			default:
				out, _ := l.take()
				under = append(under, out...)
			}
		}
		for num := range want {
			if !slices.Equal(got[num], want[num]) {
				t.Fatalf("seed %d: partition %d has %q, want %q", seed, num, got[num], want[num])
			}
		}
	}
}

func TestANewBatchHasRoomForWhatIsExpectedWithinItsLimit(t *testing.T) {
	for _, c := range []struct {
		limit    int
		expected int64
		room     int
	}{
		{limit: 1 << 20},
		{limit: 1 << 20, expected: 60_000, room: 64 << 10},
		{limit: 16 << 10, expected: 60_000, room: 16 << 10},
		{limit: 1<<20 + 12, expected: 1 << 40, room: 1 << 20}, // Kafka's default; larger memory is not used again
	} {
		o := New(0)
		q := o.Queue(assign.Partition{Topic: "t"}, c.limit)
		if o.Begin(q, NewAckGroup(), time.Time{}, c.expected); q.open.builder.Cap() != c.room {
			t.Errorf("%+v: the batch has room for %d bytes", c, q.open.builder.Cap())
		}
	}
}

// If quiet partitions did so too, one record for each could take as much memory as their longest batches together.
func TestANewBatchHasRoomLikeTheLastWhileThatIsNotAcknowledged(t *testing.T) {
	for acknowledged, room := range map[bool]int{false: 64 << 10, true: 0} {
		o, f := New(0), NewAckGroup()
		q := o.Queue(assign.Partition{Topic: "t"}, 1<<20)
		o.Begin(q, f, time.Time{}, 0)
		q.Add(&sink{}, 60_100, nil, make([]byte, 60_000), 0, nil)
		sent, _ := o.Take(time.Time{}, func(assign.Partition) int32 { return 0 })
		if acknowledged {
			o.Remove(sent[0].Batches[0])
			o.Returned(sent[0])
		}
		if o.Begin(q, f, time.Time{}, 0); q.open.builder.Cap() != room {
			t.Errorf("acknowledged %v: the next batch has room for %d bytes, want %d", acknowledged, q.open.builder.Cap(), room)
		}
	}
}

// BenchmarkAppend is what a record costs a lane until its batch is sent, of two sinks in turn.
func BenchmarkAppend(b *testing.B) {
	o := New(0)
	q, f := o.Queue(assign.Partition{Topic: "t", Num: 0}, 1<<20), NewAckGroup()
	dests := []*sink{{}, {}}
	key, value := []byte("some key"), make([]byte, 50)
	const size = 160
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if !q.HasRoom(size) {
			o.Begin(q, f, time.Time{}, 0)
			for _, b := range q.sealed {
				o.Recycle(b)
			}
			q.sealed = q.sealed[:0]
		}
		q.Add(dests[i/100%2], size, key, value, 1, nil)
	}
}
