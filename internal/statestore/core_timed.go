// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/internal/statestore/slab"
)

// NoTime is the observed time of a store that has seen none.
const NoTime int64 = math.MinInt64

// Timed is the [Core] of a store whose rows expire. It tracks the highest time that it has seen.
type Timed interface {
	Core
	// ObservedTime returns the highest time that the store has seen, in Observe or in a row that was put. It returns
	// [NoTime] if there was none.
	ObservedTime() int64
	// Observe moves the observed time to t, ms since the Unix epoch. Rows whose time is not after
	// ObservedTime - retention expire. An earlier t has no effect.
	Observe(t int64)
	// LimitTime makes the store observe limit(t) in place of each time t. That affects only expiry: rows keep their own
	// times.
	LimitTime(limit func(t int64) int64)
	// Resume sets the observed time to that of the last commit. Call it after Restored, before the store is used.
	// Without transactions, a changelog may end with records that were never committed. Restoring them advances the
	// observed time too far, and reprocessed input would find its rows expired. Resume undoes that advance.
	Resume(observed int64)
}

// A timedCore is the common part of the stores whose rows expire.
type timedCore struct {
	core
	expired *entry // returned in place of the cell of an expired row
}

func (s *timedCore) init(name string, keys, values Codec, rows *slab.Type, base BackingStore, opt Options, k *clock) {
	s.core.init(name, keys, values, base, opt)
	s.rowType, s.expired = rows, slab.As[entry](values.cells.New())
	s.clock, s.layout = k, k.rows
}

// ObservedTime implements [Timed].
func (s *timedCore) ObservedTime() int64 {
	s.clock.err = s.ensureClock()
	return s.clock.now.observed
}

// Observe implements [Timed].
func (s *timedCore) Observe(t int64) {
	s.clock.err = s.ensureClock()
	s.clock.observe(t)
}

// LimitTime implements [Timed].
func (s *timedCore) LimitTime(limit func(int64) int64) { s.clock.limit = limit }

// Resume implements [Timed].
func (s *timedCore) Resume(observed int64) {
	k := s.clock
	if k.err = s.ensureClock(); k.err != nil || observed == k.now.observed {
		return
	}
	m := k.now
	m.observed = observed
	k.set(m)
	s.cachedBuffers = 0
	k.committed = m // the next commit writes these marks to the changelog
	if s.keyCache != nil {
		s.keyCache.forget(m.reach) // with an earlier time, expired rows exist again
	}
	s.resumed = &m
	s.publish()
}

// Outlived reports whether all rows have expired at the given observed time, both those in the backing store and those
// restored so far. Call it before Restored. If it returns true, the store does not need the changelog's older records,
// so it is no loss if the broker has deleted them.
func (s *timedCore) Outlived(observed int64) (bool, error) {
	k := s.clock.at(marks{observed: observed})
	inBase, err := s.readMarks(nil)
	return err == nil && max(inBase.reach, s.clock.restored.reach) <= k.floor, s.failed(err)
}

// Refused returns how many changes were rejected since the store was opened, because their row had expired.
func (s *timedCore) Refused() int64 { return s.clock.refused }

// rowCell returns the cell of the row whose key is in s.keyBuf, and whose time is t. If the row has expired, it returns
// an empty cell that Set rejects.
func (s *timedCore) rowCell(t int64) (*entry, error) {
	if t <= s.clock.floor {
		s.entries.whole.Clear(slab.RefTo(s.expired))
		return s.expired, nil
	}
	s.indexLoose()
	return s.cell(s.keyBuf)
}

// putRow sets the row whose key is in s.keyBuf to the value in s.passed, without reading the old value. If ok is false,
// it removes the row. The first three arguments are the parts of that key: see [rowLayout].
func (s *timedCore) putRow(key []byte, t, rest int64, ok bool, timestamp int64) (bool, error) {
	if !s.clock.admit(t) {
		return false, nil
	}
	if s.beforeChange(s.keyBuf); s.keyCache != nil {
		return true, s.setRow(key, t, rest, ok, timestamp)
	}
	c, err := s.cellUnread(cellBlind)
	if err != nil {
		return false, err
	}
	if ok {
		s.values.slab.Copy(c.value(), s.passed)
		s.set(c, timestamp)
	} else {
		s.unset(c, timestamp)
	}
	return true, nil
}

// admit reports whether the row of c may be changed. If the row has expired, it counts the rejection.
func (s *timedCore) admit(c *entry) bool {
	if c == s.expired {
		s.clock.refused++
		return false
	}
	return s.clock.admit(s.clock.rows.Time(s.young.key(c)))
}

// Released is [WindowStore.Released].
func (s *timedCore) Released(t int64) {
	k := s.clock
	if k.err = s.ensureClock(); k.err != nil {
		return
	}
	k.release(t)
	k.waiting.reset(k.released, k.now.reach == NoTime)
}

// NextRelease is [WindowStore.NextRelease].
func (s *timedCore) NextRelease() int64 {
	k := s.clock
	next := min(k.waiting.keys.First(), min(k.waiting.completeUpTo, math.MaxInt64-1)+1)
	if k.waiting.given < len(k.waiting.ended) {
		next = NoTime
	}
	return max(next, min(k.released, math.MaxInt64-1)+1)
}

// parseRow splits the stored key of a row into its parts. The key aliases row or dst, which may be nil.
func (s *timedCore) parseRow(dst, row []byte) (key []byte, time, rest int64, err error) {
	switch layout := s.clock.rows.(type) {
	case keyenc.Window:
		var seq uint32
		key, time, seq, err = layout.Parse(dst, row)
		rest = int64(seq)
	case keyenc.Session:
		key, time, rest, err = layout.Parse(dst, row)
	}
	if err != nil {
		err = fmt.Errorf("key %x: %w: %w", row, ErrDamaged, err)
	}
	return key, time, rest, err
}

// ready loads the store's time metadata if necessary. It then returns its argument, which is the error from encoding a
// key. Every operation begins with this call.
func (s *timedCore) ready(err error) error {
	if failed := s.ensureClock(); failed != nil {
		return failed
	}
	return err
}

// get converts the result of a lookup to a value and its timestamp.
func (s *timedCore) get(e *entry, err error) (v slab.Ref, timestamp int64, ok bool, _ error) {
	if err != nil {
		e = s.expired
	}
	return e.lend(), e.Timestamp, e.OK, err
}

// remove removes the row of an entry, unless it has expired.
func (s *timedCore) remove(e *entry, timestamp int64) bool {
	ok := s.admit(e)
	if ok {
		s.unset(e, timestamp)
	}
	return ok
}

// eachDirtyRow is like eachDirty, but passes the parts of each changed row's key, valid during the call.
func (s *timedCore) eachDirtyRow(fn func(key []byte, time, rest int64, e *entry) error) error {
	var unescaped []byte
	return s.eachDirty(func(row []byte, e *entry) error {
		unescaped = slices.Grow(unescaped, len(row))
		key, time, rest, err := s.parseRow(unescaped, row)
		if err != nil {
			return s.failed(err)
		}
		return fn(key, time, rest, e)
	})
}

// await registers a row of an encoded key, so that Release finds the row when it is due.
func (s *timedCore) await(key []byte, err error, time int64) error {
	if err == nil {
		s.clock.waiting.add(time, key)
	}
	return err
}
