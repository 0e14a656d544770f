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

// A Hash maps keys to partitions.
type Hash struct {
	By     partitioning.Partitioner
	Suffix int
}

// Hash returns the hash for a place.
func (l *Layout) Hash(p Place) Hash {
	if l.Sources[p.Like].Internal {
		return Hash{partitioning.Murmur2, p.Suffix}
	}
	return Hash{l.Partitioner, p.Suffix}
}

// Of returns the partition of a key, out of n.
func (h Hash) Of(key []byte, n int32) int32 {
	return h.By.Partition(key[:max(0, len(key)-h.Suffix)], n)
}

var errFound = errors.New("found")

// Stray returns the position of the first record of a reader that is not in its key's partition, out of n. It returns
// "" if there is none.
func (h Hash) Stray(ctx context.Context, r kafkaio.Reader, p kafkaio.Partition, n int32) (stray string, err error) {
	err = kafkaio.Each(ctx, r, func(r *plan.Raw) error {
		if r.Key == nil || h.Of(r.Key, n) == p.Num {
			return nil
		}
		stray = fmt.Sprintf("%s@%d", p, r.Offset)
		return errFound
	})
	if stray != "" {
		return stray, nil
	}
	return "", err
}

// Stray returns the position of an unread record of an input that is not in its key's partition, or "" if there is
// none.
func (l *Layout) Stray(ctx context.Context, c kafkaio.Cluster, input string, t kafkaio.Topic) (string, error) {
	parts := kafkaio.Partitions(input, t.Partitions)
	committed, err := c.Committed(ctx, parts)
	if err != nil {
		return "", err
	}
	ranges, err := c.Ranges(ctx, parts)
	if err != nil {
		return "", err
	}
	for _, p := range parts {
		at, ok := committed[p]
		if !ok {
			continue
		}
		unread := c.Read(p, t.ID, max(at.Offset, ranges[p].Start), ranges[p].End)
		if stray, err := l.Hash(l.Sources[input].Place).Stray(ctx, unread, p, t.Partitions); stray != "" || err != nil {
			return stray, err
		}
	}
	return "", nil
}
