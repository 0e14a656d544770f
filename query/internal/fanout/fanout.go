// SPDX-License-Identifier: Apache-2.0

// Package fanout deals the records of one changelog to the watches whose keys they have. A record costs the logarithm of
// the number of watches, and a watch whose keys do not change costs nothing.
//
// The fanout never waits for a subscriber. It drops one that lets too much pile up, and tells it where to go on. That
// subscriber reads the changelog by itself until it can join again.
package fanout

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Offsets are those of the next records, by partition.
type Offsets = map[int32]int64

// A Batch is what a fetch has brought of one partition.
type Batch struct {
	Partition int32
	Records   []*kgo.Record // without the markers of transactions
	Next      int64         // behind all that was read
}

// Limits bound the memory of a [Fanout]. One call of Add may exceed each.
type Limits struct {
	Recent  int // bytes of the last batches, for subscribers that join a little late
	Waiting int // bytes that a subscriber has not taken
}

// overhead is about the memory of a record beside its key and value.
const overhead = 200

// A Fanout deals records. Its methods may be called concurrently.
type Fanout struct {
	keyOf  func(record []byte) (key []byte, ok bool, err error)
	limits Limits

	mu          sync.Mutex
	ranges      ranges
	kept, next  Offsets // recent has the records between them
	recent      []Batch
	recentBytes int
	touched     []*Subscriber // by the running Add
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

// unwanted stands in Subscriber.from for a partition that is not followed.
const unwanted = math.MaxInt64

// A Delivery is what has come for a subscriber. The subscriber owns the slice, and must not change the records.
type Delivery struct {
	Records []*kgo.Record
	Piled   bool    // they have come at several times
	Behind  Offsets // not nil: the subscriber was dropped, and lacks the records from here on
}

// New returns a fanout without partitions. keyOf returns the key of the row that a record is about, or false if it is
// about none.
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

// Join subscribes s to covered partitions from some offsets on. It returns the records from there that were dealt
// already, of all keys. If they are not kept any more, it returns false and s has not joined.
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

// Take returns what has come for s since the last call.
func (f *Fanout) Take(s *Subscriber) Delivery {
	f.mu.Lock()
	defer f.mu.Unlock()
	d := s.waiting
	s.waiting, s.bytes = Delivery{}, 0
	return d
}

// Add deals the next batches, and keeps them. After an error the fanout is of no further use.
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
		var own *kgo.Record // a record that waits must not hold the memory of its whole fetch
		found = f.ranges.find(found[:0], key)
		for _, s := range found {
			if r.Offset < s.start(b.Partition) || !f.admit(s) {
				continue
			}
			if own == nil {
				own = &kgo.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Timestamp: r.Timestamp}
			}
			s.waiting.Records, s.bytes = append(s.waiting.Records, own), s.bytes+sizeOf(own)
		}
	}
	return nil
}

// admit reports whether s gets its records of the running Add. It gets all or none.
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

// position returns how far s has been served.
func (f *Fanout) position(s *Subscriber) Offsets {
	at := Offsets{}
	for p, next := range f.next {
		if from := s.start(p); from != unwanted {
			at[p] = max(from, next)
		}
	}
	return at
}
