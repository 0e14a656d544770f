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

// noChance is how many different keys must fit a placing if they may not be those of the records. With two partitions,
// one store in a million has so many by chance.
const noChance = 20

// Placed names the stores whose rows lie by another placing than the plan's. It asks their changelogs, since an
// application may have run without leaving a layout.
func Placed(ctx context.Context, c kafkaio.Cluster, p *plan.Plan, other plan.OtherPlacing, found map[string]kafkaio.Topic) (stores []string, err error) {
	for _, st := range other.Stores {
		name := p.Changelog(st.Name)
		w := witness{store: st, keyOf: RowKeys[formatOf(st.Store)], changelog: found[name], moved: map[string]bool{}}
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

// A witness reads a changelog until its rows tell two placings apart, mostly with the first.
type witness struct {
	store     plan.MovedStore
	keyOf     RowKey
	changelog kafkaio.Topic
	moved     map[string]bool // keys that only the other placing explains
}

func (w *witness) sure() bool { return len(w.moved) >= noChance || w.store.Exact && len(w.moved) > 0 }

func (w *witness) read(ctx context.Context, c kafkaio.Cluster, name string) error {
	parts := kafkaio.Partitions(name, w.changelog.Partitions)
	ranges, err := c.Ranges(ctx, parts)
	for i := 0; err == nil && i < len(parts); i++ {
		p := parts[i]
		err = kafkaio.Each(ctx, c.Read(p, w.changelog.ID, ranges[p].Start, ranges[p].End), func(r *plan.Raw) error { return w.see(r, p.Num) })
	}
	return err
}

// see returns errFound once the answer is known.
func (w *witness) see(r *plan.Raw, partition int32) error {
	key, ok := w.keyOf(r)
	if !ok { // a clock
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
