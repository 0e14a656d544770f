// SPDX-License-Identifier: Apache-2.0

// Package dedup holds the state of DropDuplicates and Throttle: it remembers for a limited time which records an
// operator has let pass.
//
// When a record passes, the operator stores a mark for its key. The operator's time is the highest timestamp that it
// has seen, ignoring those too far in the future. That time is divided into periods of equal length. Marks are rows of
// a window store with one window per period, so the store expires them in bulk, without timers or tombstones.
//
// Under at-least-once, a changelog may contain marks of records whose offsets were never committed and whose results
// were lost. When such a record is processed again, its own mark must not cause it to be dropped. So each mark
// identifies the record that made it.
package dedup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// A mark is the stored state of one key in one period.
type mark struct {
	n      int64  // for First, the time at which the record passed; for Count, the number of records that have passed
	offset int64  // the position of the last record that passed; -1 if it has none
	topic  uint32 // hash of its topic
	runID  uint32 // the runID of the marker that made the mark
}

var marks = serde.Serde[mark]{
	Name: "passed",
	Append: func(dst []byte, m mark) ([]byte, error) {
		e := binary.BigEndian
		return e.AppendUint32(e.AppendUint32(e.AppendUint64(e.AppendUint64(dst, uint64(m.n)), uint64(m.offset)), m.topic), m.runID), nil
	},
	Decode: func(b []byte) (mark, error) {
		if len(b) != 24 {
			return mark{}, fmt.Errorf("mark of a record that has passed: %w", statestore.ErrDamaged)
		}
		e := binary.BigEndian
		return mark{int64(e.Uint64(b)), int64(e.Uint64(b[8:])), e.Uint32(b[16:]), e.Uint32(b[20:])}, nil
	},
}

// AddStore adds a store that keeps marks for the given number of periods. period is in ms. keys names the key encoding.
func AddStore(g *plan.Graph, name, keys string, period, periods int64) *plan.Store {
	encoded := serde.Bytes
	encoded.Name = keys
	return g.AddStore(&plan.Store{
		Name: name, Site: plan.Site(), ReachMs: periods * period,
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.CoreOf(statestore.OpenWindow(name, encoded, marks, statestore.WindowOptions{Size: period, Retention: periods * period}, base, opt))
		},
	})
}

// A marker reads and writes the marks of one operator in one task.
type marker struct {
	env    plan.Env
	store  *statestore.WindowStore[[]byte, mark]
	period int64
	runID  uint32 // random; distinguishes this run of the task from earlier ones
}

func open(env plan.Env, name string) *marker {
	store := statestore.Typed[*statestore.WindowStore[[]byte, mark]](env.Store(name))
	return &marker{env: env, store: store, period: store.Options().Size, runID: rand.Uint32()}
}

// A Test reports whether the record with the given key and timestamp passes. If it does, the Test stores a mark.
type Test = func(key []byte, timestamp int64) (bool, error)

// ErrTooLate is returned by a [Test] for a record that is too old to be checked.
var ErrTooLate = errors.New("the record may be a duplicate of one that is no longer remembered")

// First returns the test of DropDuplicates for n, whose store (see [AddStore]) must keep two periods. A record passes
// if its key has no mark, or if its timestamp is at least one period later than the time in the mark.
//
// A record that is older than both periods may duplicate one whose mark has expired. The test returns [ErrTooLate] for
// it, unless passLate is set.
func First(env plan.Env, n *plan.Node, passLate bool) Test {
	// Use a committed time, not the store's. After a crash the store's time may be ahead of the committed offsets, and
	// reprocessed records would seem too late.
	m, seen, watermark := open(env, n.Name), env.Observed(n), env.Watermark(n)
	return func(key []byte, timestamp int64) (bool, error) {
		*seen = max(*seen, watermark.With(timestamp))
		if late := *seen - timestamp; !passLate && late > m.period && late-m.period > *seen%m.period {
			return false, fmt.Errorf("%w: it is %s older than the latest record, and ids are remembered for %s. "+
				"Choose a longer duration, handle such records with OnError, or let them pass with the option kstream.PassLate",
				ErrTooLate, plan.Ms(late), plan.Ms(m.period))
		}
		return m.first(key, timestamp)
	}
}

func (m *marker) first(key []byte, timestamp int64) (bool, error) {
	now, start := m.observe(timestamp)
	c, err := m.store.Cell(key, start)
	if err != nil || m.blocks(c, timestamp) {
		return false, err
	}
	var before *statestore.Cell[mark]
	if start >= m.period {
		before, err = m.store.CellIfAny(key, start-m.period)
	}
	switch {
	case err != nil:
		return false, err
	case before == nil:
		return m.store.Set(c, m.mark(max(now, timestamp)), now), nil
	case m.blocks(before, timestamp):
		return false, nil
	}
	return m.store.Put(key, start, m.mark(max(now, timestamp)), now)
}

// blocks reports whether c holds a mark that makes a record with the given timestamp a duplicate. See [First].
func (m *marker) blocks(c *statestore.Cell[mark], timestamp int64) bool {
	return c.OK && timestamp-c.Value.n < m.period && !m.uncommitted(c.Value)
}

// Count returns the test of Throttle for n. The argument most is the number of records per key that pass in each
// period.
func Count(env plan.Env, n *plan.Node, most int64) Test {
	m := open(env, n.Name)
	return func(key []byte, timestamp int64) (bool, error) { return m.count(key, timestamp, most) }
}

func (m *marker) count(key []byte, timestamp, most int64) (bool, error) {
	now, start := m.observe(timestamp)
	switch c, err := m.store.Cell(key, start); {
	case err != nil:
		return false, err
	case !c.OK:
		return m.store.Set(c, m.mark(1), now), nil
	case m.uncommitted(c.Value): // the count already includes this record
		return true, nil
	default:
		return c.Value.n < most && m.store.Set(c, m.mark(c.Value.n+1), now), nil
	}
}

// observe advances the operator's time with a record's timestamp. It returns that time and the start of its period.
func (m *marker) observe(timestamp int64) (now, start int64) {
	m.store.Observe(timestamp)
	now = m.store.ObservedTime()
	return now, now - now%m.period
}

// mark returns a mark for the current record.
func (m *marker) mark(n int64) mark {
	c := m.env.Current()
	if c.Raw == nil || c.Again {
		return mark{n: n, offset: -1, runID: m.runID}
	}
	return mark{n, c.Position(), uint32(xxhash.Sum64String(c.Topic)), m.runID}
}

// uncommitted reports whether the mark old comes from work that was never committed: an earlier run of the task made it
// for the current record, or for a later record of the same partition.
func (m *marker) uncommitted(old mark) bool {
	if old.runID == m.runID {
		return false
	}
	own := m.mark(0)
	return own.offset >= 0 && own.topic == old.topic && own.offset <= old.offset
}
