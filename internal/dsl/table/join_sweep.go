// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/state"
)

// A subscriptionSweep deletes the subscriptions of windows that have passed their retention, which send no deletion.
//
// A subscription has a timestamp in its window. Each left partition has its own time, so a subscription is judged only by
// later ones from the same partition. The sweep is paced by the subscriptions that arrive, and keeps nothing in the store.
type subscriptionSweep struct {
	store *subscribers
	life  int64           // see lifeOfRows
	times map[int32]int64 // the highest timestamp of each left partition since the task's start
	wait  int             // subscriptions until the next rows are read
	next  opt.V[[]byte]   // where the pass goes on
	alive int             // rows that the pass has left so far
}

// sweptAtOnce is how many rows one subscription has the sweep read, and the fewest subscriptions between two passes.
const sweptAtOnce = 256

// newSubscriptionSweep returns nil if life is 0: left rows then last until they are deleted.
func newSubscriptionSweep(store *subscribers, life int64) *subscriptionSweep {
	if life == 0 {
		return nil
	}
	return &subscriptionSweep{store: store, life: life, times: map[int32]int64{}}
}

// saw notes that a row of the left partition home has changed at a time.
func (s *subscriptionSweep) saw(home int32, timestamp int64) error {
	s.times[home] = max(s.times[home], timestamp)
	if s.wait--; s.wait > 0 {
		return nil
	}
	sc := s.store.rows.First(sweptAtOnce+1, s.next, opt.None[[]byte](), state.Forward)
	defer sc.Close()
	for read := 0; sc.Next(); read++ {
		place := sc.Key()
		switch {
		case read == sweptAtOnce:
			s.next = opt.Some(bytes.Clone(place))
			return nil
		case s.times[sc.Value()]-sc.Timestamp() < s.life:
			s.alive++
		default:
			if err := s.store.set(place, foreignAt+int(binary.BigEndian.Uint32(place)), sc.Value(), false, timestamp); err != nil {
				return err
			}
		}
	}
	s.wait, s.next, s.alive = max(sweptAtOnce, 2*s.alive), opt.None[[]byte](), 0
	return sc.Err()
}

// rowLifetime returns how much later than any change of a row another change must be to show that the row is gone, in ms.
// It returns 0 unless the rows are those of one store of windows.
func rowLifetime(t *Table) int64 {
	if t.closes == nil || len(t.stores) != 1 || t.stores[0] != t.closes.store {
		return 0
	}
	return t.closes.life
}
