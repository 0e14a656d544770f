// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// A subscriptionSweep cleans the subscription store of a foreign-key join whose left table has windows. A window that
// passes its retention emits no deletion, so its subscription would otherwise stay forever.
//
// The sweep deletes a subscription once a much later one has arrived from the same left partition. Other partitions do
// not count, because each has its own stream time. The sweep advances as subscriptions arrive, and stores no state.
type subscriptionSweep struct {
	store *subscribers
	life  int64           // see rowLifetime
	times map[int32]int64 // the highest timestamp of each left partition since the task's start
	wait  int             // how many more subscriptions must arrive before the sweep continues
	next  opt.V[[]byte]   // the key at which the pass continues
	alive int             // rows that the pass has kept so far
}

// sweptAtOnce is the number of rows that the sweep reads per subscription, and the minimum number of subscriptions
// between two passes.
const sweptAtOnce = 256

// newSubscriptionSweep returns nil if life is 0, which means that the left table deletes its rows explicitly.
func newSubscriptionSweep(store *subscribers, life int64) *subscriptionSweep {
	if life == 0 {
		return nil
	}
	return &subscriptionSweep{store: store, life: life, times: map[int32]int64{}}
}

// saw records a subscription from a partition of the left table, and advances the sweep.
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

// rowLifetime returns how long the rows of t last, in ms: a row is gone once t has a change that is this much later
// than the row's own. It returns 0 unless the rows come from a single window store.
func rowLifetime(t *Table) int64 {
	if t.closes == nil || len(t.stores) != 1 || t.stores[0] != t.closes.store {
		return 0
	}
	return t.closes.life
}
