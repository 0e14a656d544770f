// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// A subscriptionSweep deletes the subscriptions of windows that have passed their retention. Such windows emit no
// deletion.
//
// A subscription has a timestamp within its window. Each left partition has its own stream time, so a subscription is
// compared only with later ones from the same partition. Arriving subscriptions pace the sweep, and it stores no state.
type subscriptionSweep struct {
	store *subscribers
	life  int64           // see rowLifetime
	times map[int32]int64 // the highest timestamp of each left partition since the task's start
	wait  int             // subscriptions until the next rows are read
	next  opt.V[[]byte]   // the key at which the pass continues
	alive int             // rows that the pass has kept so far
}

// sweptAtOnce is the number of rows that the sweep reads per subscription, and the minimum number of subscriptions
// between two passes.
const sweptAtOnce = 256

// newSubscriptionSweep returns nil if life is 0: left rows then last until they are deleted.
func newSubscriptionSweep(store *subscribers, life int64) *subscriptionSweep {
	if life == 0 {
		return nil
	}
	return &subscriptionSweep{store: store, life: life, times: map[int32]int64{}}
}

// saw records that a row of a left partition has changed at timestamp, and advances the sweep.
func (s *subscriptionSweep) saw(partition int32, timestamp int64) error {
	s.times[partition] = max(s.times[partition], timestamp)
	if s.wait--; s.wait > 0 {
		return nil
	}
	sc := s.store.rows.First(sweptAtOnce+1, s.next, opt.None[[]byte](), statestore.Forward)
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

// rowLifetime returns a time in ms: once the table has a change that much later than a change of a row, that row is
// gone. It returns 0 unless the rows come from a single window store.
func rowLifetime(t *Table) int64 {
	if t.closes == nil || len(t.stores) != 1 || t.stores[0] != t.closes.store {
		return 0
	}
	return t.closes.life
}
