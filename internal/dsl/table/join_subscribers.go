// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// subscribers are the store of subscriptions of a foreign-key join in one task. A scan of the store costs more than all else that a
// change of the other table does, so the subscribers of recently changed rows are kept in memory.
type subscribers struct {
	*state.KeyValueCore
	rows     *state.KeyValueStore[[]byte, int32]
	recent   map[string]*[]subscriber // by the prefix of a foreign key; complete, and in the order of the store
	capacity int
	bytes    int // added to recent since it was empty
}

// A subscriber is a row of the left table.
type subscriber struct {
	key       []byte // encoded
	partition int32
}

const (
	recentBytes       = 2 << 20 // of one task, at most
	recentOfOneKey    = 1024    // a longer list makes up for opening its scan
	subscriberBytes   = 48      // beside its key
	recentPrefixBytes = 80      // likewise
)

// addSubscribers registers their store.
func addSubscribers(t *processor.Topology, name string, rows plan.Rows) *plan.Store {
	return plan.GraphOf(t).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: rows,
		Open: func(base state.Base, opt state.Options) state.Core {
			room := cmp.Or(opt.CacheBytes, recentBytes)
			if opt.Budget != nil {
				room = min(room, opt.Budget.Limit()/256)
			}
			rows := state.OpenKeyValue(name, rawBytes, serde.Int32, base, opt)
			return &subscribers{KeyValueCore: state.KeyValueCoreOf(state.CoreOf(rows)), rows: rows, recent: map[string]*[]subscriber{}, capacity: int(room)}
		},
	})
}

// set adds or removes the subscription with a key of the store, whose first bytes are the prefix of its foreign key.
func (s *subscribers) set(place []byte, prefix int, home int32, subscribes bool, timestamp int64) error {
	if list := s.recent[string(place[:prefix])]; list != nil {
		key := place[prefix:]
		i, found := slices.BinarySearchFunc(*list, key, func(s subscriber, key []byte) int { return bytes.Compare(s.key, key) })
		switch {
		case found && subscribes && (*list)[i].partition == home:
			return nil
		case found && !subscribes:
			*list = slices.Delete(*list, i, i+1)
		case found || len(*list) == recentOfOneKey:
			delete(s.recent, string(place[:prefix]))
		case subscribes:
			*list = slices.Insert(*list, i, subscriber{bytes.Clone(key), home})
			s.grow(len(key) + subscriberBytes)
		}
	}
	if subscribes {
		return s.rows.Put(place, home, timestamp)
	}
	return s.rows.Delete(place, timestamp)
}

// each calls fn for the subscribers of a foreign key, until it fails.
func (s *subscribers) each(prefix []byte, fn func(subscriber) error) error {
	if list := s.recent[string(prefix)]; list != nil {
		for _, one := range *list {
			if err := fn(one); err != nil {
				return err
			}
		}
		return nil
	}
	var list []subscriber
	size := len(prefix) + recentPrefixBytes
	sc := s.rows.Prefix(prefix, state.Forward)
	defer sc.Close()
	for sc.Next() {
		one := subscriber{sc.Key()[len(prefix):], sc.Value()}
		if err := fn(one); err != nil {
			return err
		}
		if len(list) <= recentOfOneKey {
			list, size = append(list, subscriber{bytes.Clone(one.key), one.partition}), size+len(one.key)+subscriberBytes
		}
	}
	if sc.Err() == nil && len(list) <= recentOfOneKey {
		s.recent[string(prefix)] = &list
		s.grow(size)
	}
	return sc.Err()
}

func (s *subscribers) grow(bytes int) {
	if s.bytes += bytes; s.bytes > s.capacity {
		s.forget()
	}
}

// Discard implements [state.Core].
func (s *subscribers) Discard() {
	s.forget()
	s.KeyValueCore.Discard()
}

func (s *subscribers) forget() {
	clear(s.recent)
	s.bytes = 0
}
