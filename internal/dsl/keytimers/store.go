// SPDX-License-Identifier: Apache-2.0

package keytimers

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/internal/dsl/timers"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// loadedAtOnce is the number of timers that a store reads ahead. It is small, because the memory limit does not count
// them, and an instance may have hundreds of tasks.
const loadedAtOnce = 2048

// A store holds the timers of one clock in one task.
//
// Most timers are postponed many times before they fire. So postponing changes only the timer's own row, and the queue
// row moves when its time has come. An entry of the queue is stale unless the timer's own row refers to it.
//
// A commit writes new queue rows before the timers' rows, and deletes old ones after them. So every timer has its queue
// row, even if the changelog ends in the middle of a commit.
type store struct {
	env   plan.Env
	rows  *statestore.KeyValueStore[[]byte, row]
	queue *timers.Queue[[]byte] // of ids
	key   []byte                // a key of the store; reused
}

func openStore(env plan.Env, name string) *store {
	core := statestore.KeyValueCoreOf(env.Store(name))
	core.ExpectChurn()
	s := &store{env: env, rows: statestore.Typed[*statestore.KeyValueStore[[]byte, row]](core)}
	appendID := func(dst, id []byte) ([]byte, error) { return append(dst, id...), nil }
	s.queue = timers.NewKeyQueueOf(loadedAtOnce, s.scan, nil, appendID, core.PrefetcherOf([]byte{timerRow}, nil))
	return s
}

func (s *store) queueKey(at int64, id []byte) []byte {
	s.key = append(binary.BigEndian.AppendUint64(append(s.key[:0], queueRow), uint64(at)), id...)
	return s.key
}

func (s *store) cell(id []byte) (*statestore.Cell[row], error) {
	s.key = append(append(s.key[:0], timerRow), id...)
	return s.rows.CellAt(s.key)
}

// now returns the timestamp of a write. The timer's time would not do, because brokers reject timestamps in the future.
func (s *store) now() int64 { return max(s.env.StreamTime(), 0) }

func (s *store) get(id []byte) (at int64, ok bool, err error) {
	c, err := s.cell(id)
	if err != nil || !c.OK {
		return 0, false, err
	}
	return c.Value.at, true, nil
}

func (s *store) set(id []byte, at int64) error {
	c, err := s.cell(id)
	if err != nil {
		return err
	}
	was, existed := c.Value, c.OK
	if existed && was.queued <= at {
		s.rows.Set(c, row{at, was.queued}, s.now())
		return nil
	}
	s.rows.Set(c, row{at, at}, s.now())
	if err := s.enqueue(at, bytes.Clone(id)); err != nil || !existed {
		return err
	}
	return s.dequeue(was.queued, id)
}

func (s *store) cancel(id []byte) error {
	c, err := s.cell(id)
	if err != nil || !c.OK {
		return err
	}
	queued := c.Value.queued
	s.rows.Drop(c, s.now())
	return s.dequeue(queued, id)
}

// enqueue adds a queue row. It keeps id.
func (s *store) enqueue(at int64, id []byte) error {
	s.queue.Add(at, 0, id)
	return s.rows.Put(s.queueKey(at, id), row{}, s.now())
}

// dequeue deletes a queue row. Its entry may stay in memory.
func (s *store) dequeue(at int64, id []byte) error {
	return s.rows.DropKey(s.queueKey(at, id), s.now())
}

// settle handles an entry that was taken from the queue. If the entry's timer fires now, settle removes the timer and
// returns true.
func (s *store) settle(id []byte, at int64) (fires bool, _ error) {
	if err := s.dequeue(at, id); err != nil {
		return false, err
	}
	c, err := s.cell(id)
	if err != nil || !c.OK || c.Value.queued != at {
		return false, err
	}
	if later := c.Value.at; later > at {
		s.rows.Set(c, row{later, later}, s.now())
		return false, s.enqueue(later, id)
	}
	s.rows.Drop(c, s.now())
	return true, nil
}

// scan is the [timers.Scan] of the queue rows.
func (s *store) scan(from int64, first *[]byte, fn func(at, number int64, id []byte) bool) error {
	begin := bytes.Clone(s.queueKey(max(from, 0), nil))
	if first != nil {
		begin = append(begin, *first...)
	}
	sc := s.rows.First(loadedAtOnce+1, opt.Some(begin), opt.Some(s.queueKey(math.MaxInt64, nil)), statestore.Forward)
	defer sc.Close()
	for sc.Next() {
		key := sc.Key()
		if len(key) <= idInQueueRow {
			return errDamaged
		}
		if !fn(int64(binary.BigEndian.Uint64(key[1:])), 0, key[idInQueueRow:]) {
			break
		}
	}
	return sc.Err()
}
