// SPDX-License-Identifier: Apache-2.0

package records

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A tracker tracks which partitions a consumer has not yet read to their end.
type tracker struct {
	mu       sync.Mutex
	left     map[topicPartition]span // the unfinished partitions
	ends     map[topicPartition]int64
	assigned bool // set once partitions are assigned; until then the method done returns false
}

// trackAll returns a tracker for a consumer without a group. spans holds the offsets to read in each partition.
func trackAll(spans map[topicPartition]span) *tracker {
	t := newTracker(spans)
	t.assigned = true
	for tp, s := range spans {
		t.add(tp, s)
	}
	return t
}

func newTracker(spans map[topicPartition]span) *tracker {
	t := &tracker{left: make(map[topicPartition]span), ends: make(map[topicPartition]int64)}
	for tp, s := range spans {
		t.ends[tp] = s.to
	}
	return t
}

func (t *tracker) add(tp topicPartition, s span) {
	if s.from < s.to {
		t.left[tp] = s
	}
}

// seen records that r, which may be a control record, was consumed. It reports whether r already existed when the
// tracker was created.
func (t *tracker) seen(r *kgo.Record) (before bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	tp := topicPartition{r.Topic, r.Partition}
	if s, ok := t.left[tp]; ok && r.Offset+1 >= s.to {
		delete(t.left, tp)
	}
	return r.Offset < t.ends[tp]
}

// done reports whether all assigned partitions have been read to their end.
func (t *tracker) done() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.assigned && len(t.left) == 0
}

// groupOptions returns client options that keep t up to date as the group assigns and revokes partitions. An assigned
// partition is tracked from the group's committed offset to the end of the partition's span. If the group has no
// committed offset for it, tracking begins at the start of the span. If an assignment leaves nothing to read, the
// client calls the function finished.
func (t *tracker) groupOptions(group string, spans map[topicPartition]span, finished func()) []kgo.Opt {
	return []kgo.Opt{
		kgo.OnPartitionsAssigned(func(ctx context.Context, cl *kgo.Client, assigned map[string][]int32) {
			// If this fails, the consumer has no known end and runs until the user stops it.
			committed, err := kadm.NewClient(cl).FetchOffsets(ctx, group)
			t.mu.Lock()
			defer t.mu.Unlock()
			t.assigned = err == nil
			for topic, partitions := range assigned {
				for _, p := range partitions {
					s := spans[topicPartition{topic, p}]
					if o, ok := committed.Lookup(topic, p); ok && o.Err == nil {
						s.from = o.At
					}
					t.add(topicPartition{topic, p}, s)
				}
			}
			if t.assigned && len(t.left) == 0 {
				finished()
			}
		}),
		kgo.OnPartitionsRevoked(t.forget),
		kgo.OnPartitionsLost(t.forget),
	}
}

func (t *tracker) forget(_ context.Context, _ *kgo.Client, revoked map[string][]int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, partitions := range revoked {
		for _, p := range partitions {
			delete(t.left, topicPartition{topic, p})
		}
	}
}
