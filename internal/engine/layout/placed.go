// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// conclusiveKeys is how many distinct keys must fit only the alternative partitioning before that counts as proven.
// With two partitions, one store in a million has that many by chance. If a store's keys are known to be the record
// keys, one key is enough.
const conclusiveKeys = 20

// Placed returns the stores whose existing rows are partitioned as the argument other describes, and not as the plan
// says. An earlier version of the program may have written them that way. Placed reads their changelogs, because that
// version may not have saved a layout.
func Placed(ctx context.Context, c kafkaio.Cluster, p *plan.Plan, other plan.OtherPlacing, found map[string]kafkaio.Topic) (stores []string, err error) {
	for _, st := range other.Stores {
		name := p.Changelog(st.Name)
		w := placementProbe{store: st, keyOf: RowKeys[formatOf(st.Store)], changelog: found[name], moved: map[string]bool{}}
		if w.keyOf == nil || w.changelog.Partitions < 2 {
			continue
		}
		if err := w.read(ctx, c, name); err != nil && !errors.Is(err, errFound) {
			return nil, fmt.Errorf("look for the rows of store %q: %w", st.Name, err)
		}
		if w.sure() {
			stores = append(stores, st.Name)
		}
	}
	return stores, nil
}

// A placementProbe reads a changelog until its rows show whether they have the planned or the alternative partitioning.
// Usually the first row settles it.
type placementProbe struct {
	store     plan.MovedStore
	keyOf     RowKey
	changelog kafkaio.Topic
	moved     map[string]bool // keys that fit only the alternative partitioning
}

func (w *placementProbe) sure() bool {
	return len(w.moved) >= conclusiveKeys || w.store.Exact && len(w.moved) > 0
}

func (w *placementProbe) read(ctx context.Context, c kafkaio.Cluster, name string) error {
	parts := kafkaio.Partitions(name, w.changelog.Partitions)
	ranges, err := c.Ranges(ctx, parts)
	for i := 0; err == nil && i < len(parts); i++ {
		p := parts[i]
		err = kafkaio.Each(ctx, c.Read(p, w.changelog.ID, ranges[p].Start, ranges[p].End), func(r *plan.Raw) error { return w.see(r, p.Num) })
	}
	return err
}

// see examines a row, and returns errFound once the result is known.
func (w *placementProbe) see(r *plan.Raw, partition int32) error {
	key, ok := w.keyOf(r)
	if !ok { // not a row, such as the record that saves the store's stream time
		return nil
	}
	fits := func(suffix int) bool {
		return Hash{partitioning.Murmur2, suffix}.Of(key, w.changelog.Partitions) == partition
	}
	if !fits(w.store.Other) {
		return errFound
	}
	if !fits(w.store.Planned) {
		w.moved[string(key)] = true
	}
	if w.sure() {
		return errFound
	}
	return nil
}
