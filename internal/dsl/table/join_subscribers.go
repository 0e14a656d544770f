// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// subscribers is the subscription store of a foreign-key join in one task. For each foreign key, it lists the rows of
// the left table that refer to that key. When a row of the other table changes, scanning for its subscribers is the
// main cost, so recent lists are cached.
type subscribers struct {
	*statestore.KeyValueCore
	rows     *statestore.KeyValueStore[[]byte, int32]
	recent   map[string]*[]subscriber // by foreign-key prefix; each list is complete and in store order
	capacity int
	bytes    int // added to recent since it was last cleared
}

// A subscriber is a row of the left table.
type subscriber struct {
	key       []byte // encoded
	partition int32
}

const (
	recentBytes       = 2 << 20 // the cache limit of one task
	recentOfOneKey    = 1024    // a longer list is not cached, because its scan costs little per subscriber
	subscriberBytes   = 48      // overhead per subscriber
	recentPrefixBytes = 80      // overhead per list
)

// addSubscribers registers the subscription store.
func addSubscribers(t *processor.Topology, name string, rows plan.Rows) *plan.Store {
	return plan.GraphOf(t).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Rows: rows,
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			capacity := cmp.Or(opt.CacheBytes, recentBytes)
			if opt.Budget != nil {
				capacity = min(capacity, opt.Budget.Limit()/256)
			}
			rows := statestore.OpenKeyValue(name, rawBytes, serde.Int32, base, opt)
			return &subscribers{KeyValueCore: statestore.KeyValueCoreOf(statestore.CoreOf(rows)), rows: rows, recent: map[string]*[]subscriber{}, capacity: int(capacity)}
		},
	})
}

// set adds or removes the subscription with the store key place. The length of its foreign-key part is prefix.
func (s *subscribers) set(place []byte, prefix int, partition int32, subscribes bool, timestamp int64) error {
	if list := s.recent[string(place[:prefix])]; list != nil {
		key := place[prefix:]
		i, found := slices.BinarySearchFunc(*list, key, func(s subscriber, key []byte) int { return bytes.Compare(s.key, key) })
		switch {
		case found && subscribes && (*list)[i].partition == partition:
			return nil
		case found && !subscribes:
			*list = slices.Delete(*list, i, i+1)
		case found || len(*list) == recentOfOneKey:
			delete(s.recent, string(place[:prefix]))
		case subscribes:
			*list = slices.Insert(*list, i, subscriber{bytes.Clone(key), partition})
			s.grow(len(key) + subscriberBytes)
		}
	}
	if subscribes {
		return s.rows.Put(place, partition, timestamp)
	}
	return s.rows.Delete(place, timestamp)
}

// each calls fn for each subscriber of a foreign key, until fn fails.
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
	sc := s.rows.Prefix(prefix, statestore.Forward)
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

// Discard implements [statestore.Core].
func (s *subscribers) Discard() {
	s.forget()
	s.KeyValueCore.Discard()
}

func (s *subscribers) forget() {
	clear(s.recent)
	s.bytes = 0
}
