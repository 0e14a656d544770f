// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"math/bits"
	"slices"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// Import puts checked rows into a store of a task on this instance, and returns once they are committed. It returns
// how many rows it has skipped because they had expired. The error is an [*ElsewhereError], or that of ctx. After an
// error the rows may or may not be committed.
func (a *App) Import(ctx context.Context, id assign.TaskID, store string, rows []statestore.ImportedRow) (expired int, _ error) {
	part, err := a.Part(id)
	if err != nil {
		return 0, err
	}
	t, im, gone := part.task, &task.Import{Store: store, Rows: rows, Committed: make(chan struct{})}, make(chan struct{})
	t.betweenRecords(func(w *worker) {
		if !t.started || t.leaving || t.discarded || a.holds.Load() > 0 { // no row may change while a savepoint is taken
			close(gone)
			return
		}
		t.task.Import(im)
		w.afterRun(t)
	})
	a.Watch([]assign.TaskID{id})
	select {
	case <-im.Committed:
		return im.Expired, nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	case <-gone:
	case <-t.released:
	case <-a.done:
	}
	return 0, &ElsewhereError{Task: id}
}

// A Placement maps the keys of a store to its partitions.
type Placement struct {
	Partitions int32
	Hash       layout.Hash
	Known      bool // false: the producers of the store's input use a partitioner that cannot be computed
	RowBytes   int  // the most that a key and a value may take together
}

// Placement finds where the rows of a store of sub belong. If other programs write the store's input, it infers their
// partitioner from the latest keys.
func (a *App) Placement(ctx context.Context, sub *plan.Sub, st *plan.Store) (Placement, error) {
	known := a.topics.Load()
	if known == nil {
		return Placement{}, ErrStarting
	}
	p := Placement{Partitions: max(known.Tasks[sub].Partitions, 1), Known: true, RowBytes: a.maxRecord(a.plan.Changelog(st.Name)) - rowOverhead}
	l := layout.Of(a.plan, known)
	i := slices.IndexFunc(l.Stores, func(s layout.Store) bool { return s.Name == st.Name })
	if i < 0 || p.Partitions == 1 {
		return p, nil
	}
	place := l.Stores[i].Place
	if p.Hash = l.Hash(place); l.Sources[place.Like].Internal {
		return p, nil
	}
	source := sub.Sources[slices.IndexFunc(sub.Sources, func(n *plan.Node) bool { return n.Reads(place.Like) })]
	schemes, err := a.keys.latestSchemes(ctx, source, place.Like)
	if p.Known = schemes != 0; p.Known {
		scheme := bits.TrailingZeros8(uint8(schemes))
		if p.Hash.By = partitioning.Known[scheme%len(partitioning.Known)]; schemes&partitioning.KeyOnly == 0 {
			p.Hash.Suffix = max(p.Hash.Suffix-source.KeySuffix, 0)
		}
	}
	return p, err
}

// latestSchemes returns the schemes that fit most of the latest keys of a topic, or 0 if none does.
func (k *keyChecks) latestSchemes(ctx context.Context, source *plan.Node, topic string) (partitioning.Set, error) {
	if source.Partitioner == partitioning.Custom {
		return 0, nil
	}
	parts := kafkaio.Partitions(topic, k.topics.Load().Topics[topic].Partitions)
	ranges, err := k.cluster.Ranges(ctx, parts)
	if err != nil {
		return 0, err
	}
	parts = slices.DeleteFunc(parts, func(p kafkaio.Partition) bool { return ranges[p].Start == ranges[p].End })
	allowed := source.Partitioner.Schemes()
	var samples []partitioning.Sample
	for _, p := range parts[:min(len(parts), sampledPartitions)] {
		some, err := k.sampleKeys(ctx, samplePartition{p, source, max(ranges[p].Start, ranges[p].End-sampledOffsets)}, ranges[p].End, allowed)
		if err != nil {
			return 0, err
		}
		samples = append(samples, some...)
	}
	best, all := allowed.Vote(samples), len(samples)
	if misplaced := slices.DeleteFunc(samples, func(s partitioning.Sample) bool { return s.Fits&best != 0 }); 4*len(misplaced) > all {
		return 0, nil
	}
	return best, nil
}
