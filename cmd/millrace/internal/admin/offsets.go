// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

// NewOffsets returns the command "millrace offsets".
func NewOffsets(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("offsets", "List the offsets of topics; reset, delete and export the offsets of groups",
		newOffsetsList(f), newOffsetsReset(f), newOffsetsDelete(f), newOffsetsExport(f))
	f.Add(cmd)
	return cmd
}

// A selection names the partitions whose committed offsets a command works on.
type selection struct {
	topics []string // "orders" or "orders:0,3"
	all    bool     // all partitions with a committed offset
}

func (s *selection) add(f *cli.Flags, cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&s.topics, "topic", "t", nil, "`topic`, or topic:0,3 for some of its partitions; may be repeated")
	cmd.Flags().BoolVar(&s.all, "all-topics", false, "all topics for which the group has committed offsets")
	_ = cmd.RegisterFlagCompletionFunc("topic", f.Topics())
}

// check validates the flags without contacting the cluster.
func (s *selection) check() error {
	if s.all == (len(s.topics) > 0) {
		return cli.Usagef("want one of --topic and --all-topics")
	}
	for _, t := range s.topics {
		if _, _, err := splitTopic(t); err != nil {
			return err
		}
	}
	return nil
}

// splitTopic reads "topic" or "topic:0,3".
func splitTopic(s string) (topic string, partitions []int32, err error) {
	topic, list, some := strings.Cut(s, ":")
	if !some {
		return topic, nil, nil
	}
	for p := range strings.SplitSeq(list, ",") {
		n, err := strconv.ParseUint(p, 10, 31)
		if err != nil {
			return "", nil, cli.Usagef("--topic %q: want topic or topic:0,3", s)
		}
		partitions = append(partitions, int32(n))
	}
	return topic, partitions, nil
}

// find returns the selected partitions, sorted and without duplicates.
func (s *selection) find(ctx context.Context, adm *kadm.Client, committed kadm.OffsetResponses) ([]topicPartition, error) {
	var all []topicPartition
	if s.all {
		committed.Each(func(o kadm.OffsetResponse) { all = append(all, topicPartition{Topic: o.Topic, Partition: o.Partition}) })
	}
	for _, arg := range s.topics {
		topic, partitions, err := splitTopic(arg)
		if err != nil {
			return nil, err
		}
		details, err := adm.ListTopicsWithInternal(ctx, topic)
		if err != nil {
			return nil, err
		}
		if err := details[topic].Err; err != nil {
			return nil, fmt.Errorf("topic %s: %w", topic, err)
		}
		if partitions == nil {
			partitions = details[topic].Partitions.Numbers()
		}
		for _, p := range partitions {
			if _, ok := details[topic].Partitions[p]; !ok {
				return nil, fmt.Errorf("topic %s has no partition %d", topic, p)
			}
			all = append(all, topicPartition{Topic: topic, Partition: p})
		}
	}
	groups.Sort(all)
	return slices.Compact(all), nil
}
