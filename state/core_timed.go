// SPDX-License-Identifier: Apache-2.0

package state

import "math"

// NoTime is the observed time of a store that has seen none.
const NoTime int64 = math.MinInt64

// A Timed store knows the highest time that it has seen, and its rows expire.
type Timed interface {
	Store
	// ObservedTime returns the highest time that the store has seen, in Observe or in a row that was
	// put. [NoTime] if there was none.
	ObservedTime() int64
	// Observe moves the observed time to t, ms since the Unix epoch. Rows whose time is not after
	// ObservedTime - retention expire. An earlier t has no effect.
	Observe(t int64)
	// LimitTime has each time pass limit before it is observed. Rows with a later time are kept all the same.
	LimitTime(limit func(t int64) int64)
	// Resume sets the observed time to that of the last commit. It is called after Restored, before the
	// store is used. A changelog that is not written in transactions may end with records that were
	// never committed. Their observed time is too high: records that are processed again would find
	// their rows expired. Without the call the changelog's time counts.
	Resume(observed int64)
}

// A timedCore is the common part of the stores whose rows expire.
type timedCore[V any] struct {
	life[V]
	expired Cell[V] // returned in place of the cell of an expired row
}

func (s *timedCore[V]) init(name string, values valuesOf[V], base Base, opt Options, k *clock) {
	s.c.init(name, values, base, opt)
	s.c.clock, s.c.layout = k, k.rows
}

// ObservedTime implements [Timed].
func (s *timedCore[V]) ObservedTime() int64 {
	s.c.clock.err = s.c.ensureClock()
	return s.c.clock.now.observed
}

// Observe implements [Timed].
func (s *timedCore[V]) Observe(t int64) {
	s.c.clock.err = s.c.ensureClock()
	s.c.clock.observe(t)
}

// LimitTime implements [Timed].
func (s *timedCore[V]) LimitTime(limit func(int64) int64) { s.c.clock.limit = limit }

// Resume implements [Timed].
func (s *timedCore[V]) Resume(observed int64) {
	k := s.c.clock
	if k.err = s.c.ensureClock(); k.err != nil || observed == k.now.observed {
		return
	}
	m := k.now
	m.observed = observed
	k.set(m)
	s.c.cachedLayers = 0
	k.committed = m // the next Seal writes it
	if s.c.shelf != nil {
		s.c.shelf.forget(m.reach) // with an earlier time, expired rows exist again
	}
	s.c.resumed = &m
	s.c.publish()
}

// Outlived reports whether all rows of the base, and all that were restored since, have expired at the observed time. It is
// called before Restored. Such a store lacks nothing that the expired front of its changelog had.
func (s *timedCore[V]) Outlived(observed int64) (bool, error) {
	k := s.c.clock.at(marks{observed: observed})
	inBase, err := s.c.readMarks(nil)
	return err == nil && max(inBase.reach, s.c.clock.restored.reach) <= k.floor, s.c.failed(err)
}

// Refused returns how many changes were refused since the store was opened, because their row had
// expired.
func (s *timedCore[V]) Refused() int64 { return s.c.clock.refused }

// Set sets the row of c, which Cell returned, to v. If v is the null of its type, it removes the row.
// It returns false, and only counts the refusal, if the row has expired.
func (s *timedCore[V]) Set(c *Cell[V], v V, timestamp int64) bool {
	if !s.admit(c) {
		return false
	}
	s.c.set(c, v, timestamp)
	return true
}

// Unset removes the row of c, which Cell returned. It returns false if the row has expired. The
// changelog gets a tombstone with the timestamp, even if there was no value.
func (s *timedCore[V]) Unset(c *Cell[V], timestamp int64) bool {
	if !s.admit(c) {
		return false
	}
	s.c.unset(c, timestamp)
	return true
}

// OldOf returns the value that the row of c had at the last Seal, when the open layer began. For an
// unchanged row that is the value of c. c stays valid.
func (s *timedCore[V]) OldOf(c *Cell[V]) (v V, timestamp int64, ok bool, err error) {
	return s.c.oldOf(c)
}

// rowCell returns the cell of keyBuf, whose time is t. If the row has expired, it returns an empty cell
// that Set refuses.
func (s *timedCore[V]) rowCell(t int64) (*Cell[V], error) {
	if t <= s.c.clock.floor {
		s.expired = Cell[V]{}
		return &s.expired, nil
	}
	s.c.indexLoose()
	return s.c.cell(s.c.keyBuf)
}

// putRow sets the row of keyBuf without reading it. If ok is false, it removes the row. key, t and rest are the
// parts of keyBuf.
func (s *timedCore[V]) putRow(key []byte, t, rest int64, v V, ok bool, timestamp int64) (bool, error) {
	if !s.c.clock.admit(t) {
		return false, nil
	}
	if s.c.shelf != nil {
		return true, s.c.setRow(key, t, rest, v, ok, timestamp)
	}
	c, err := s.c.cellUnread(cellBlind)
	if err != nil {
		return false, err
	}
	if ok {
		s.c.set(c, v, timestamp)
	} else {
		s.c.unset(c, timestamp)
	}
	return true, nil
}

func (s *timedCore[V]) admit(c *Cell[V]) bool {
	if c == &s.expired {
		s.c.clock.refused++
		return false
	}
	return s.c.clock.admit(s.c.clock.rows.Time(s.c.young.key(s.c.young.at(c.index))))
}

// Released tells the store up to which time Release returned all rows before the store was opened;
// [NoTime] if it never did. Stores with UntilReleased need the call before any use.
func (s *timedCore[V]) Released(t int64) {
	k := s.c.clock
	if k.err = s.c.ensureClock(); k.err != nil {
		return
	}
	k.release(t)
	k.waiting.reset(k.released, k.now.reach == NoTime)
}

// NextRelease returns a time before which no row waits for Release, math.MaxInt64 if none does.
func (s *timedCore[V]) NextRelease() int64 {
	k := s.c.clock
	next := min(k.waiting.keys.First(), min(k.waiting.completeUpTo, math.MaxInt64-1)+1)
	if k.waiting.given < len(k.waiting.ended) {
		next = NoTime
	}
	return max(next, min(k.released, math.MaxInt64-1)+1)
}

// await adds a row of the encoded key to the index of those that wait for Release.
func (s *timedCore[V]) await(time int64, key []byte, err error) error {
	if err != nil {
		return s.c.failed(err)
	}
	s.c.keyBuf = key
	s.c.clock.waiting.add(time, key)
	return nil
}
