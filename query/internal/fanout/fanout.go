// SPDX-License-Identifier: Apache-2.0

// Package fanout distributes the records of one changelog to the watches whose key ranges contain them. The cost per
// record is logarithmic in the number of watches, and a watch whose keys do not change costs nothing.
//
// The fanout never waits for a subscriber. It drops a subscriber whose backlog grows too large, and gives it the
// offsets to resume from. That subscriber reads the changelog itself until it can join again.
package fanout

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Offsets maps each partition to the offset of its next record.
type Offsets = map[int32]int64

// A Batch holds the records of one partition from one fetch.
type Batch struct {
	Partition int32
	Records   []*kgo.Record // without transaction markers
	Next      int64         // the offset after the last record read, including markers
}

// Limits bound the memory of a [Fanout]. One call of Add may exceed each.
type Limits struct {
	Recent  int // bytes of the last batches, for subscribers that join a little late
	Waiting int // bytes that a subscriber has not taken
}

// overhead is the approximate memory of a record, excluding its key and value.
const overhead = 200

// A Fanout distributes records to subscribers. It is safe for concurrent use.
type Fanout struct {
	keyOf  func(record []byte) (key []byte, ok bool, err error)
	limits Limits

	mu          sync.Mutex
	ranges      ranges
	kept, next  Offsets // recent holds the records between these offsets
	recent      []Batch
	recentBytes int
	touched     []*Subscriber // the subscribers affected by the current Add
}

// A Subscriber wants the records of a range of keys.
type Subscriber struct {
	lower, upper []byte
	ready        chan struct{}

	// Guarded by Fanout.mu.
	from    []int64 // by partition: earlier records are not wanted
	waiting Delivery
	bytes   int // of waiting
	touched bool
}

// unwanted is the value in Subscriber.from for a partition that the subscriber does not follow.
const unwanted = math.MaxInt64

// A Delivery holds the pending records of a subscriber. The subscriber owns the slice, but must not change the records.
type Delivery struct {
	Records []*kgo.Record
	Piled   bool    // the records came from more than one Add
	Behind  Offsets // if not nil, the subscriber was dropped and must resume from these offsets
}

// New returns a fanout without partitions. keyOf extracts the row's key from a record's key, or returns false if the
// record is not a row.
func New(keyOf func(record []byte) (key []byte, ok bool, err error), limits Limits) *Fanout {
	return &Fanout{keyOf: keyOf, limits: limits, kept: Offsets{}, next: Offsets{}}
}

// NewSubscriber returns a subscriber of the keys from lower to just before upper. A nil upper leaves the end open.
func NewSubscriber(lower, upper []byte) *Subscriber {
	return &Subscriber{lower: lower, upper: upper, ready: make(chan struct{}, 1)}
}

// Ready receives when [Fanout.Take] may have something for the subscriber.
func (s *Subscriber) Ready() <-chan struct{} { return s.ready }

// Cover adds the partitions that are new to the fanout, and returns them. The caller must read them from these offsets.
func (f *Fanout) Cover(from Offsets) Offsets {
	f.mu.Lock()
	defer f.mu.Unlock()
	added := Offsets{}
	for p, at := range from {
		if _, ok := f.next[p]; !ok {
			added[p], f.kept[p], f.next[p] = at, at, at
		}
	}
	return added
}

// Covered returns the partitions that Cover has added.
func (f *Fanout) Covered() []int32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.next))
}

// Join subscribes s to covered partitions from the given offsets on. It returns the records from those offsets that
// were already distributed, for all keys. If these records are no longer kept, it returns false and s has not joined.
func (f *Fanout) Join(s *Subscriber, from Offsets) (missed []*kgo.Record, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.from = s.from[:0]
	for p, at := range from {
		if at < f.kept[p] {
			return nil, false
		}
		for len(s.from) <= int(p) {
			s.from = append(s.from, unwanted)
		}
		s.from[p] = at
	}
	for _, b := range f.recent {
		if at := s.start(b.Partition); at < b.Next {
			for _, r := range b.Records {
				if r.Offset >= at {
					missed = append(missed, r)
				}
			}
		}
	}
	f.ranges.add(s)
	return missed, true
}

func (s *Subscriber) start(partition int32) int64 {
	if int(partition) < len(s.from) {
		return s.from[partition]
	}
	return unwanted
}

// Leave ends a subscription, if there is one.
func (f *Fanout) Leave(s *Subscriber) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ranges.remove(s)
}

// Take returns the records delivered to s since the last call.
func (f *Fanout) Take(s *Subscriber) Delivery {
	f.mu.Lock()
	defer f.mu.Unlock()
	d := s.waiting
	s.waiting, s.bytes = Delivery{}, 0
	return d
}

// Add distributes the next batches, and keeps them for late subscribers. After an error the fanout is unusable.
func (f *Fanout) Add(batches []Batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forget()
	for _, b := range batches {
		if err := f.deal(b); err != nil {
			return err
		}
		f.next[b.Partition] = b.Next
		f.recent, f.recentBytes = append(f.recent, b), f.recentBytes+b.size()
	}
	for _, s := range f.touched {
		if s.touched = false; s.waiting.Behind != nil {
			f.ranges.remove(s)
		}
		select {
		case s.ready <- struct{}{}:
		default:
		}
	}
	f.touched = slices.Delete(f.touched, 0, len(f.touched))
	return nil
}

// forget drops the oldest batches beyond the limit.
func (f *Fanout) forget() {
	for ; f.recentBytes > f.limits.Recent; f.recent = f.recent[1:] {
		b := f.recent[0]
		f.kept[b.Partition], f.recentBytes, f.recent[0] = b.Next, f.recentBytes-b.size(), Batch{}
	}
}

func (b Batch) size() int {
	n := 4 * overhead // the client's response
	for _, r := range b.Records {
		n += sizeOf(r)
	}
	return n
}

func sizeOf(r *kgo.Record) int { return overhead + len(r.Key) + len(r.Value) }

func (f *Fanout) deal(b Batch) error {
	var found []*Subscriber
	for _, r := range b.Records {
		key, ok, err := f.keyOf(r.Key)
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		var own *kgo.Record // a copy, so that a waiting record does not retain its whole fetch
		found = f.ranges.find(found[:0], key)
		for _, s := range found {
			if r.Offset < s.start(b.Partition) || !f.admit(s) {
				continue
			}
			if own == nil {
				own = &kgo.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Timestamp: r.Timestamp, Partition: b.Partition, Offset: r.Offset}
			}
			s.waiting.Records, s.bytes = append(s.waiting.Records, own), s.bytes+sizeOf(own)
		}
	}
	return nil
}

// admit reports whether s gets its records from the current Add. It gets all of them or none.
func (f *Fanout) admit(s *Subscriber) bool {
	if !s.touched {
		s.touched, f.touched = true, append(f.touched, s)
		s.waiting.Piled = len(s.waiting.Records) > 0
		if s.bytes > f.limits.Waiting {
			s.waiting.Behind = f.position(s)
		}
	}
	return s.waiting.Behind == nil
}

// position returns the offsets up to which s has received its records.
func (f *Fanout) position(s *Subscriber) Offsets {
	at := Offsets{}
	for p, next := range f.next {
		if from := s.start(p); from != unwanted {
			at[p] = max(from, next)
		}
	}
	return at
}
