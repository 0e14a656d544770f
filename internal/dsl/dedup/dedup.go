// SPDX-License-Identifier: Apache-2.0

// Package dedup remembers for a time which records a step has let pass: the state of DropDuplicates and Throttle.
//
// Time is the highest timestamp that the step has seen, except for those dated ahead, and is cut into periods. The marks are rows of a window store, in the
// period in which they were made, so they expire by segments, without timers or tombstones.
//
// Under at-least-once, a changelog may have marks of records whose offsets were never committed and whose results were lost.
// Such a record must not be dropped for its own mark when it is processed again, so a mark says which record made it.
package dedup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// A mark is what is known of a key in a period.
type mark struct {
	n      int64  // of First the time at which the record passed, of Count how many have
	offset int64  // the position of the last record that passed; -1 if there was none in hand
	topic  uint32 // hash of its topic
	life   uint32 // of the task that made the mark
}

var marks = serde.Serde[mark]{
	Name: "passed",
	Append: func(dst []byte, m mark) ([]byte, error) {
		e := binary.BigEndian
		return e.AppendUint32(e.AppendUint32(e.AppendUint64(e.AppendUint64(dst, uint64(m.n)), uint64(m.offset)), m.topic), m.life), nil
	},
	Decode: func(b []byte) (mark, error) {
		if len(b) != 24 {
			return mark{}, fmt.Errorf("mark of a record that has passed: %w", state.ErrDamaged)
		}
		e := binary.BigEndian
		return mark{int64(e.Uint64(b)), int64(e.Uint64(b[8:])), e.Uint32(b[16:]), e.Uint32(b[20:])}, nil
	},
}

// AddStore adds a store that keeps the marks of the last few periods, whose length is in ms. keys names the encoding of its keys.
func AddStore(g *plan.Graph, name, keys string, period, periods int64) *plan.Store {
	encoded := serde.Bytes
	encoded.Name = keys
	return g.AddStore(&plan.Store{
		Name: name, Site: plan.Site(),
		Open: func(base state.Base, opt state.Options) state.Core {
			return state.CoreOf(state.OpenWindow(name, encoded, marks, state.WindowOptions{Size: period, Retention: periods * period}, base, opt))
		},
	})
}

// A marker has the marks of one operator in one task.
type marker struct {
	env    plan.Env
	store  *state.WindowStore[[]byte, mark]
	period int64
	life   uint32 // tells this start of the task from others
}

func open(env plan.Env, name string) *marker {
	store := state.Typed[*state.WindowStore[[]byte, mark]](env.Store(name))
	return &marker{env: env, store: store, period: store.Options().Size, life: rand.Uint32()}
}

// A Test reports whether a record with a key and a timestamp passes, and if so notes that.
type Test = func(key []byte, timestamp int64) (bool, error)

// ErrTooLate is the error of a [Test] that cannot tell.
var ErrTooLate = errors.New("the record may be a duplicate of one that is no longer remembered")

// First returns the test of DropDuplicates for n, whose store of [AddStore] must keep two periods. A record passes unless one of
// its key has passed later than a period before the record's timestamp.
//
// A record that is older than both periods may be the copy of one whose mark is gone. It gets [ErrTooLate], unless passLate is set.
func First(env plan.Env, n *plan.Node, passLate bool) Test {
	// After a crash the store's time may be ahead of the committed offsets. By it, records that are read again would be too late.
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
	var before *state.Cell[mark]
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

// blocks reports whether a cell has the mark of another record, which has passed later than a period before timestamp.
func (m *marker) blocks(c *state.Cell[mark], timestamp int64) bool {
	return c.OK && timestamp-c.Value.n < m.period && !m.uncommitted(c.Value)
}

// Count returns the test of Throttle for n. A record passes if fewer than most records of its key have passed in the present period.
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
	case m.uncommitted(c.Value): // the count has this record already
		return true, nil
	default:
		return c.Value.n < most && m.store.Set(c, m.mark(c.Value.n+1), now), nil
	}
}

// observe returns the step's time with a record's timestamp, and the start of its period.
func (m *marker) observe(timestamp int64) (now, start int64) {
	m.store.Observe(timestamp)
	now = m.store.ObservedTime()
	return now, now - now%m.period
}

// mark returns a mark of the record in hand.
func (m *marker) mark(n int64) mark {
	c := m.env.Current()
	if c.Raw == nil || c.Again {
		return mark{n: n, offset: -1, life: m.life}
	}
	return mark{n, c.Position(), uint32(xxhash.Sum64String(c.Topic)), m.life}
}

// uncommitted reports whether the record in hand, or a later one of its partition, made a mark before the task started.
func (m *marker) uncommitted(old mark) bool {
	if old.life == m.life {
		return false
	}
	own := m.mark(0)
	return own.offset >= 0 && own.topic == old.topic && own.offset <= old.offset
}
