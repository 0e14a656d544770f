// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"fmt"
	"sync"

	"github.com/millrace/millrace/broker/internal/meta"
)

// producerIDBlock is how many ids one write of the metadata file reserves. After a restart the rest of a block
// is not used.
const producerIDBlock = 1000

// ProducerIDs allocates the ids of idempotent producers. No id is used twice.
type ProducerIDs struct {
	store *meta.Store

	mu        sync.Mutex
	next, end int64 // unused ids of the block
}

// NewProducerIDs returns an allocator that reserves ids in store.
func NewProducerIDs(store *meta.Store) *ProducerIDs { return &ProducerIDs{store: store} }

// Next returns a new id.
func (p *ProducerIDs) Next(ctx context.Context) (int64, error) {
	for {
		if id, ok := p.fromBlock(); ok {
			return id, nil
		}
		var first int64
		err := p.store.Change(ctx, func(m *meta.Image) ([]meta.Record, error) {
			first = m.NextProducerID
			return []meta.Record{meta.ProducerIDs{Next: first + producerIDBlock}}, nil
		})
		if err != nil {
			return 0, fmt.Errorf("reserve producer ids: %w", err)
		}
		// If two goroutines have reserved blocks at the same time, the later block is
		// used and the other is lost.
		p.mu.Lock()
		if first >= p.end {
			p.next, p.end = first, first+producerIDBlock
		}
		p.mu.Unlock()
	}
}

func (p *ProducerIDs) fromBlock() (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == p.end {
		return 0, false
	}
	p.next++
	return p.next - 1, true
}
