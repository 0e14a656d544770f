// SPDX-License-Identifier: Apache-2.0

package state

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state/internal/keyenc"
	"github.com/millrace/millrace/window"
)

// KindWindow is the [Store.Kind] of a [WindowStore].
const KindWindow = "window"

// WindowOptions are the properties of a window store beside its types.
type WindowOptions struct {
	// Size is the length of a window in ms. The store only records it.
	Size int64
	// Retention is how long rows are kept, in ms: a row expires once the observed time is Retention or
	// more after its start. 0: rows are kept for ever.
	Retention int64
	// Needed is the least time that rows are kept, in ms. A shorter Retention counts as Needed, except
	// for 0. The layout of keys does not depend on it. A Listed store may drop older rows from its cache.
	Needed int64
	// UntilReleased keeps each row, whatever its time, until Release has returned it.
	UntilReleased bool
	// Duplicates lets several rows have the same key and start, in the order of their Put. Join buffers
	// use it.
	Duplicates bool
	// ByTime orders rows by start, then key. All rows of a span of time then lie together, but Fetch
	// for one key reads all rows of its span. Without it rows are in order of segment, key, start.
	ByTime bool
	// Calendar is the rule of calendar windows, whose lengths differ from Size. It is zero for others.
	Calendar window.TimeSpec
	// Listed keeps the recent rows of each key together in memory, for a step that calls Fetch or AppendRows with
	// each record. Duplicates implies it. Without it a store begins to do so after a commit, once such calls are
	// frequent. It changes nothing that is stored.
	Listed bool
	// Advance is the time between the starts of hopping windows, in ms. It is a hint that each record looks up its rows in
	// all of them, the earliest first. It changes nothing that is stored.
	Advance int64
}

// End returns the end of the window that begins at start.
func (w WindowOptions) End(start int64) int64 {
	if !w.Calendar.IsCalendar() {
		return start + w.Size
	}
	_, end := w.Calendar.Bounds(start)
	return end
}

// A WindowStore holds the latest value of each key and window start, with its timestamp. With
// Duplicates it holds every value. Rows expire, see [Timed]. Values given to it are frozen: neither the
// caller nor readers may change what they refer to.
//
// It belongs to one worker, except for the view that Committed returns.
type WindowStore[K, V any] struct {
	timedCore[V]
	keys    rowKeys[K, V]
	options WindowOptions
	layout  keyenc.Window

	lastStart int64 // of the last call of Cell
	listing   listing
}

var _ Timed = (*WindowStore[string, int64])(nil)

// OpenWindow makes the store called name on base. It reads nothing yet. The caller checks the header of
// the base to see whether its data are those of the store.
func OpenWindow[K, V any](name string, keys serde.Serde[K], values serde.Serde[V], w WindowOptions, base Base, opt Options) *WindowStore[K, V] {
	length := keyenc.SegmentLength(w.Retention)
	s := &WindowStore[K, V]{keys: rowKeysOf[K, V](keys), options: w, layout: keyenc.Window{Segment: length, ByTime: w.ByTime}}
	s.init(name, values, base, opt, newClock(s.layout, keptFor(w.Retention, w.Needed), length))
	if w.UntilReleased {
		s.c.hold()
	}
	if w.Duplicates || w.Listed {
		s.c.useShelf(w.Needed)
		s.c.shelf.numbered = w.Duplicates
	}
	return s
}

// Kind implements [Store].
func (s *WindowStore[K, V]) Kind() string { return KindWindow }

// Serdes implements [Store]: the names of the serdes of key and value, the size of windows, and the
// options that change the bytes in a base.
func (s *WindowStore[K, V]) Serdes() string {
	text := fmt.Sprintf("%s,%s,size=%d,segment=%d", s.keys.Name, s.c.values.Name, s.options.Size, s.layout.Segment)
	if s.options.Duplicates {
		text += ",duplicates"
	}
	if s.options.ByTime {
		text += ",bytime"
	}
	if s.options.Calendar.IsCalendar() {
		text += "," + s.options.Calendar.CalendarName()
	}
	return text
}

// Options returns the options that the store was opened with.
func (s *WindowStore[K, V]) Options() WindowOptions { return s.options }

var errDuplicates = errors.New("state: not for a store that keeps duplicates")

// Cell returns the cell of the row of key and start. If the row is not in the cache, its value is read
// from the layers and the base. Cell allocates nothing for a row in the cache. The cell is valid until
// the next call on the store. The cell of an expired row is empty, and Set refuses it. Not for stores
// with Duplicates.
func (s *WindowStore[K, V]) Cell(key K, start int64) (*Cell[V], error) {
	if s.options.Duplicates {
		return nil, s.c.failed(errDuplicates)
	}
	k, err := s.keys.encode(&s.c, key)
	if err != nil {
		return nil, err
	}
	s.c.keyBuf = s.layout.Append(s.c.keyBuf[:0], k, start, 0)
	s.lastStart = start
	return s.rowCell(start)
}

// Get returns the value of the row of key and start. ok is false if there is none. Not for stores with
// Duplicates.
func (s *WindowStore[K, V]) Get(key K, start int64) (v V, timestamp int64, ok bool, err error) {
	c, err := s.Cell(key, start)
	if err != nil {
		return v, 0, false, err
	}
	return c.lend(), c.Timestamp, c.OK, nil
}

// CellIfAny is Cell for a row that seldom exists. If there is none, it returns nil: the cache does not keep that, and
// cells stay valid. Not for stores with Duplicates.
func (s *WindowStore[K, V]) CellIfAny(key K, start int64) (*Cell[V], error) {
	if s.options.Duplicates {
		return nil, s.c.failed(errDuplicates)
	}
	k, err := s.keys.encode(&s.c, key)
	if err != nil || start <= s.c.clock.floor {
		return nil, err
	}
	s.c.keyBuf = s.layout.Append(s.c.keyBuf[:0], k, start, 0)
	s.c.indexLoose()
	return s.c.cellIfAny()
}

// Put sets the row of key and start to v without reading its old value. With Duplicates it adds a row.
// If v is the null of its type, Put removes the row, or with Duplicates does nothing. It returns false
// if the row has expired.
func (s *WindowStore[K, V]) Put(key K, start int64, v V, timestamp int64) (bool, error) {
	null := s.c.values.IsNull != nil && s.c.values.IsNull(v)
	if null && s.options.Duplicates {
		err := s.c.ensureClock()
		return err == nil, err
	}
	k, err := s.keys.encode(&s.c, key)
	if err != nil {
		return false, err
	}
	if !s.options.Duplicates {
		s.c.keyBuf = s.layout.Append(s.c.keyBuf[:0], k, start, 0)
		return s.putRow(k, start, 0, v, !null, timestamp)
	}
	if !s.c.clock.admit(start) {
		return false, nil
	}
	if !s.c.appendRow(s.layout, k, start, v, timestamp) {
		seq := s.c.clock.now.seq
		s.c.keyBuf = s.layout.Append(s.c.keyBuf[:0], k, start, seq)
		if err := s.c.setRow(k, start, int64(seq), v, true, timestamp); err != nil {
			return false, err
		}
	}
	s.c.clock.now.seq++
	return true, nil
}

// Delete removes the row of key and start without reading its old value. With Duplicates it scans for
// all such rows. It returns false if they have expired.
func (s *WindowStore[K, V]) Delete(key K, start, timestamp int64) (bool, error) {
	if !s.options.Duplicates {
		return s.remove(key, start, 0, timestamp)
	}
	var seqs []uint32
	sc := s.Fetch(key, start, start, Forward)
	for sc.Next() {
		seqs = append(seqs, sc.seq)
	}
	if sc.Err() != nil {
		return false, sc.Err()
	}
	live := start > s.c.clock.floor
	for _, seq := range seqs {
		if _, err := s.remove(key, start, seq, timestamp); err != nil {
			return false, err
		}
	}
	return live, nil
}

func (s *WindowStore[K, V]) remove(key K, start int64, seq uint32, timestamp int64) (bool, error) {
	k, err := s.keys.encode(&s.c, key)
	if err != nil {
		return false, err
	}
	var none V
	s.c.keyBuf = s.layout.Append(s.c.keyBuf[:0], k, start, seq)
	return s.putRow(k, start, int64(seq), none, false, timestamp)
}

// EachDirty calls fn for each row that the open layer has changed, in order of the first change, until
// fn fails. Rows that have expired since are included. c is valid during the call. fn calls no method
// of the store except OldOf.
func (s *WindowStore[K, V]) EachDirty(fn func(key K, start int64, c *Cell[V]) error) error {
	return s.c.eachDirty(func(k []byte, c *Cell[V]) error {
		key, start, _, err := s.decode(k)
		if err != nil {
			return s.c.failed(err)
		}
		return fn(key, start, c)
	})
}

func (s *WindowStore[K, V]) decode(row []byte) (key K, start int64, seq uint32, err error) {
	k, start, seq, err := s.layout.Parse(nil, row)
	if err != nil {
		return key, 0, 0, fmt.Errorf("key %x: %w: %w", row, ErrDamaged, err)
	}
	if key, err = s.keys.Decode(k); err != nil {
		return key, 0, 0, fmt.Errorf("decode key %x: %w", k, err)
	}
	return key, start, seq, nil
}
