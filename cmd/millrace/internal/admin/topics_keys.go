// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

// sampleTime bounds how long the function keyed waits for records.
const sampleTime = 5 * time.Second

// keyed returns the topics in which the last record of at least one partition has a key. A partition that cannot be
// read in time counts as having no keys.
func keyed(ctx context.Context, f *cli.Flags, adm *kadm.Client, topics []string) map[string]bool {
	found := map[string]bool{}
	starts, err := adm.ListStartOffsets(ctx, topics...)
	if err != nil {
		return found
	}
	ends, err := adm.ListEndOffsets(ctx, topics...)
	if err != nil {
		return found
	}
	from := map[string]map[int32]kgo.Offset{}
	left := 0
	ends.Each(func(end kadm.ListedOffset) {
		start, ok := starts.Lookup(end.Topic, end.Partition)
		if !ok || start.Err != nil || end.Err != nil || start.Offset >= end.Offset {
			return
		}
		if from[end.Topic] == nil {
			from[end.Topic] = map[int32]kgo.Offset{}
		}
		from[end.Topic][end.Partition] = kgo.NewOffset().At(end.Offset - 1)
		left++
	})
	if left == 0 {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTime)
	defer cancel()
	cl, err := f.Consumer(ctx, kgo.ConsumePartitions(from))
	if err != nil {
		return found
	}
	defer cl.Close()
	seen := kadm.TopicsSet{}
	for left > 0 && len(found) < len(from) && ctx.Err() == nil {
		cl.PollFetches(ctx).EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) == 0 || seen.Lookup(p.Topic, p.Partition) {
				return
			}
			seen.Add(p.Topic, p.Partition)
			left--
			if p.Records[len(p.Records)-1].Key != nil {
				found[p.Topic] = true
			}
		})
	}
	return found
}
