// SPDX-License-Identifier: Apache-2.0

package task

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// A Queue has the records of an input that were fetched, and will be offered.
type Queue interface {
	Keys(yield func(key []byte) bool)
}

// hints is what an input needs to tell its stores the next keys.
type hints struct {
	warmers  []state.Prefetcher
	foreseen iter.Seq[[]byte] // laterKeys, bound once
	warmed   int              // the stores have got the keys of buf up to here
	queue    Queue            // nil: unknown

	since  int64 // time of day from which hinted counts
	hinted int64
	before int64 // keys per foresight, before that time
}

const (
	// warmRecords is how many keys the stores get at a time.
	warmRecords = 64
	// A store sees as many later keys as the input has processed in foresight ms. The worker commits nothing and runs no
	// other task while the store reads them, however slow its disk is.
	foresight = 200
)

// Foresee tells the task where the next batches of a topic wait, so that its stores can look their keys up in batches.
func (t *Task) Foresee(topic string, q Queue) {
	if in := t.byTopic[topic]; in.hop == nil { // the next records of a hop are in its buffer
		in.queue = q
	}
}

// findPrefetchers notes the stores that the records of an input reach.
func (t *Task) findPrefetchers(in *input) {
	in.foreseen = in.laterKeys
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
			if open, ok := t.byName[def.Name]; ok && !slices.Contains(names, def.Name) {
				in.warmers, names = append(in.warmers, warmersOf(def, open)...), append(names, def.Name)
			}
		}
	}
}

// warmersOf returns new warmers of an open store.
func warmersOf(def *plan.Store, open state.Core) []state.Prefetcher {
	if def.Prefetchers != nil {
		return def.Prefetchers(open)
	}
	if w, ok := open.(interface{ Prefetcher() state.Prefetcher }); ok {
		return []state.Prefetcher{w.Prefetcher()}
	}
	return nil
}

// warm gives the keys of the next records to the input's stores.
func (t *Task) warm(in *input) {
	in.warmed = len(in.buf)
	if len(in.warmers) == 0 || len(in.buf)-in.done < warmRecords/8 {
		return
	}
	in.warmed = min(in.warmed, in.done+warmRecords)
	keys := t.warmKeys[:in.warmed-in.done]
	for i := range keys {
		keys[i] = in.buf[in.done+i].Key
	}
	if took := t.now - in.since; took >= foresight {
		in.since, in.hinted, in.before = t.now, 0, in.hinted*foresight/took
	}
	in.hinted += int64(len(keys))
	for _, warm := range in.warmers {
		warm(keys, in.foreseen)
	}
	clear(keys) // they hold a fetch's memory
}

// laterKeys yields the keys behind those that the stores have got, up to the foresight.
func (in *input) laterKeys(yield func(key []byte) bool) {
	left := max(in.before, in.hinted)
	next := func(key []byte) bool {
		left--
		return yield(key) && left > 0
	}
	for i := in.warmed; i < len(in.buf); i++ {
		if !next(in.buf[i].Key) {
			return
		}
	}
	if in.queue != nil {
		in.queue.Keys(next)
	}
}
