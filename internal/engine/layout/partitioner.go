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

// A Hash maps keys to partitions. It ignores the last Suffix bytes of a key.
type Hash struct {
	By     partitioning.Partitioner `json:"by"`
	Suffix int                      `json:"suffix,omitempty"`
}

// Hash returns the Hash that partitions keys as p describes.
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

// Stray finds the first record of r whose key does not hash to partition p, given n partitions. It returns the record's
// position as text, or "" if there is no such record.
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

// Stray finds a record of an input topic that the application has not read yet, and that is not in the partition of its
// key. It returns the record's position as text, or "" if there is no such record.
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
