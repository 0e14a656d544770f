// SPDX-License-Identifier: Apache-2.0

package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A start is the position at which a consumer begins.
type start struct {
	kind startKind
	n    int64 // an offset, or a number of records before the end
	at   time.Time
}

type startKind int

const (
	fromBeginning startKind = iota
	fromEnd
	fromOffset
	beforeEnd
	fromTime
)

// parseStart reads --offset.
func parseStart(s string, now time.Time) (start, error) {
	switch s {
	case "beginning", "earliest":
		return start{kind: fromBeginning}, nil
	case "end", "latest":
		return start{kind: fromEnd}, nil
	}
	if when, ok := strings.CutPrefix(s, "@"); ok {
		at, err := cli.ParseTime(when, now)
		return start{kind: fromTime, at: at}, err
	}
	n, err := strconv.ParseInt(s, 10, 64)
	switch {
	case err != nil:
		return start{}, cli.Usagef("--offset %q: want beginning, end, an offset, -N for the last N, or @time", s)
	case n < 0:
		return start{kind: beforeEnd, n: -n}, nil
	default:
		return start{kind: fromOffset, n: n}, nil
	}
}

// reset returns the start as a group's reset offset, for partitions without a committed offset.
func (s start) reset() kgo.Offset {
	switch s.kind {
	case fromEnd:
		return kgo.NewOffset().AtEnd()
	case fromOffset:
		return kgo.NewOffset().At(s.n)
	case beforeEnd:
		return kgo.NewOffset().AtEnd().Relative(-s.n)
	case fromTime:
		return kgo.NewOffset().AfterMilli(s.at.UnixMilli())
	default:
		return kgo.NewOffset().AtStart()
	}
}

// A span is the half-open range of offsets to read from a partition: [from, to).
type span struct{ from, to int64 }

type topicPartition struct {
	topic     string
	partition int32
}

// spans returns the offsets to read in each partition: from the position s to the partition's current end. If the slice
// partitions is not empty, it selects the partitions of each topic.
func (s start) spans(ctx context.Context, adm *kadm.Client, topics []string, partitions []int32, committed bool) (map[topicPartition]span, error) {
	for giveUp := time.Now().Add(newLeaderTime); ; {
		all, err := s.listSpans(ctx, adm, topics, partitions, committed)
		if !errors.Is(err, kerr.OffsetNotAvailable) || time.Now().After(giveUp) {
			return all, err
		}
		if backoff.Sleep(ctx, 100*time.Millisecond) != nil {
			return nil, ctx.Err()
		}
	}
}

// newLeaderTime bounds the wait for a new leader, which reports no end offset until its followers have fetched.
const newLeaderTime = 15 * time.Second

func (s start) listSpans(ctx context.Context, adm *kadm.Client, topics []string, partitions []int32, committed bool) (map[topicPartition]span, error) {
	// A partition without a leader matters only if it is to be read.
	relevant := func(listed kadm.ListedOffsets, err error) error {
		if len(partitions) == 0 || !errors.Is(err, kerr.LeaderNotAvailable) {
			return err
		}
		for _, topic := range topics {
			for _, p := range partitions {
				if _, ok := listed.Lookup(topic, p); !ok {
					return err
				}
			}
		}
		return nil
	}
	starts, err := adm.ListStartOffsets(ctx, topics...)
	if err := cli.OffsetsErr(starts, relevant(starts, err)); err != nil {
		return nil, fmt.Errorf("start offsets: %w", err)
	}
	list := adm.ListEndOffsets
	if committed {
		list = adm.ListCommittedOffsets
	}
	ends, err := list(ctx, topics...)
	if relevant(ends, err) != nil {
		return nil, fmt.Errorf("end offsets: %w", err)
	}
	var times kadm.ListedOffsets
	if s.kind == fromTime {
		if times, err = adm.ListOffsetsAfterMilli(ctx, s.at.UnixMilli(), topics...); relevant(times, err) != nil {
			return nil, fmt.Errorf("offsets by time: %w", err)
		}
	}
	all := make(map[topicPartition]span)
	for _, from := range starts.Offsets().Sorted() {
		if len(partitions) > 0 && !slices.Contains(partitions, from.Partition) {
			continue
		}
		end, ok := ends.Lookup(from.Topic, from.Partition)
		if !ok {
			end.Err = kerr.UnknownTopicOrPartition
		}
		if end.Err != nil {
			return nil, fmt.Errorf("end offset of %s:%d: %w", from.Topic, from.Partition, end.Err)
		}
		after, _ := times.Lookup(from.Topic, from.Partition)
		if after.Err != nil {
			return nil, fmt.Errorf("offset by time of %s:%d: %w", from.Topic, from.Partition, after.Err)
		}
		at := s.resolve(from.At, end.Offset, after.Offset)
		all[topicPartition{from.Topic, from.Partition}] = span{at, end.Offset}
	}
	for _, t := range topics {
		for _, p := range partitions {
			if _, ok := all[topicPartition{t, p}]; !ok {
				return nil, fmt.Errorf("topic %s has no partition %d", t, p)
			}
		}
	}
	return all, nil
}

// resolve returns the starting offset in a log with the range [first, end). For a start by time, the parameter after is
// the offset that the broker has found for that time, or -1.
func (s start) resolve(first, end, after int64) int64 {
	at := first
	switch s.kind {
	case fromBeginning:
	case fromEnd:
		at = end
	case fromOffset:
		at = s.n
	case beforeEnd:
		at = end - s.n
	case fromTime:
		if at = after; at < 0 {
			at = end
		}
	}
	return min(max(at, first), end)
}
