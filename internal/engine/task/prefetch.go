// SPDX-License-Identifier: Apache-2.0

package task

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A Queue holds the records of an input that are fetched but not yet offered.
type Queue interface {
	Keys(yield func(key []byte) bool)
}

// prefetchState lets an input announce the keys of its next records to its stores. A store can then read their rows
// from disk in one batch, instead of one at a time.
type prefetchState struct {
	prefetchers []statestore.Prefetcher
	lookahead   iter.Seq[[]byte] // the method value of laterKeys, allocated once
	prefetched  int              // the stores have received the keys of buf up to this index
	queue       Queue            // nil: unknown

	since  int64 // wall-clock time at which the current period began
	hinted int64 // keys passed to the stores in the current period
	before int64 // keys per lookaheadMs in the previous period
}

const (
	// prefetchRecords is how many keys the stores receive at a time.
	prefetchRecords = 64
	// A store may look ahead at as many keys as the input processes in lookaheadMs. The limit matters on a slow disk,
	// because the worker neither commits nor runs another task while the store reads those keys.
	lookaheadMs = 200
)

// SetPrefetchQueue sets the queue with the next batches of a topic, so that stores can prefetch their keys too.
func (ins *Inputs) SetPrefetchQueue(topic string, q Queue) {
	if in := ins.byTopic[topic]; in.ordered == nil { // the next records of an ordered input are in its own buffer
		in.queue = q
	}
}

// findPrefetchers collects the prefetchers of the stores that an input's records reach.
func (in *input) findPrefetchers(stores map[string]statestore.Core) {
	in.lookahead = in.laterKeys
	var next []*plan.Node
	var names []string
	for _, s := range in.sources {
		next = append(next, s.node)
	}
	for seen := map[*plan.Node]bool{}; len(next) > 0; next = next[1:] {
		n := next[0]
		if seen[n] || n.Calls != nil { // results of calls come much later
			continue
		}
		seen[n], next = true, append(next, n.Children...)
		for _, def := range n.Stores {
			if open, ok := stores[def.Name]; ok && !slices.Contains(names, def.Name) {
				in.prefetchers, names = append(in.prefetchers, prefetchersOf(def, open)...), append(names, def.Name)
			}
		}
	}
}

// prefetchersOf returns new prefetchers for an open store.
func prefetchersOf(def *plan.Store, open statestore.Core) []statestore.Prefetcher {
	if def.Prefetchers != nil {
		return def.Prefetchers(open)
	}
	if w, ok := open.(interface{ Prefetcher() statestore.Prefetcher }); ok {
		return []statestore.Prefetcher{w.Prefetcher()}
	}
	return nil
}

// prefetch passes the keys of the next records to the input's stores.
func (rp *recordPath) prefetch(in *input) {
	in.prefetched = len(in.buf)
	if len(in.prefetchers) == 0 || len(in.buf)-in.done < prefetchRecords/8 {
		return
	}
	in.prefetched = min(in.prefetched, in.done+prefetchRecords)
	keys := rp.prefetchKeys[:in.prefetched-in.done]
	for i := range keys {
		keys[i] = in.buf[in.done+i].Key
	}
	if took := rp.wall.now - in.since; took >= lookaheadMs {
		in.since, in.hinted, in.before = rp.wall.now, 0, in.hinted*lookaheadMs/took
	}
	in.hinted += int64(len(keys))
	for _, warm := range in.prefetchers {
		warm(keys, in.lookahead)
	}
	clear(keys) // the keys would pin the fetch buffer
}

// laterKeys yields the keys after the ones that the stores have received, up to the lookahead limit.
func (in *input) laterKeys(yield func(key []byte) bool) {
	left := max(in.before, in.hinted)
	next := func(key []byte) bool {
		left--
		return yield(key) && left > 0
	}
	for i := in.prefetched; i < len(in.buf); i++ {
		if !next(in.buf[i].Key) {
			return
		}
	}
	if in.queue != nil {
		in.queue.Keys(next)
	}
}
