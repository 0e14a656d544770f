// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
)

// findTimeout bounds the lookup of a record, because its topic may have been deleted since it was listed.
const findTimeout = 10 * time.Second

// readWitnesses detects recreated topics on brokers without topic ids. For each partition that the instance reads, it
// holds a witness: the offset and checksum of a record that was read, which a recreated topic would not have. The zero
// value is empty.
type readWitnesses struct {
	mu sync.Mutex
	of map[kafkaio.Partition]witnessPair
}

// A witnessPair holds two witnesses of a partition. The old one is checked next, and the latest one then replaces it.
type witnessPair struct{ old, latest topicidentity.Record }

func (r *readWitnesses) note(p kafkaio.Partition, w topicidentity.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.of == nil {
		r.of = map[kafkaio.Partition]witnessPair{}
	}
	pair, known := r.of[p]
	if pair.latest = w; !known {
		pair.old = w
	}
	r.of[p] = pair
}

// check fails if a source topic was recreated. It checks only partitions that have delivered new records.
func (r *readWitnesses) check(ctx context.Context, c kafkaio.Cluster, known *topics.Set, found map[string]kafkaio.Topic) error {
	r.mu.Lock()
	maps.DeleteFunc(r.of, func(p kafkaio.Partition, _ witnessPair) bool { return !known.Reads(p.Topic) }) // a pattern may match a new topic of that name
	all := maps.Clone(r.of)
	r.mu.Unlock()
	for p, pair := range all {
		if pair.old == pair.latest || p.Num >= found[p.Topic].Partitions || known.Internal[p.Topic] {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, findTimeout)
		finding, err := c.Find(limited, p, pair.old.Offset)
		cancel()
		if err != nil {
			return err
		}
		if finding.Refutes(pair.old) {
			return errRecreated(p.Topic)
		}
		r.mu.Lock()
		r.of[p] = witnessPair{old: pair.latest, latest: r.of[p].latest}
		r.mu.Unlock()
	}
	return nil
}

func errRecreated(topic string) error {
	return fmt.Errorf("topic %q was deleted and created again: the application's offsets and state belong to the old topic; restart the application, or reset it: %w", topic, ErrTopicDeleted)
}
