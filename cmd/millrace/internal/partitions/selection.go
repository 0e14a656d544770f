// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

// A selection names the partitions that a command works on. An empty selection means all partitions.
type selection []selector

type selector struct {
	topic     string
	partition int32 // or wholeTopic
}

const wholeTopic = -1

// parseSelection reads arguments such as "orders", "orders:3" and "orders:0,3".
func parseSelection(args []string) (all selection, err error) {
	for _, arg := range args {
		topic, list, hasList := strings.Cut(arg, ":")
		if topic != "" && !hasList {
			all = append(all, selector{topic, wholeTopic})
			continue
		}
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.ParseUint(text, 10, 31)
			if err != nil || topic == "" {
				return nil, cli.Usagef("%q: want TOPIC or TOPIC:PARTITION, such as orders:3", arg)
			}
			all = append(all, selector{topic, int32(n)})
		}
	}
	return all, nil
}

// check fails if a topic or partition does not exist.
func (sel selection) check(state *replicas.State) error {
	for _, s := range sel {
		switch n := len(state.Topic(s.topic)); {
		case n == 0:
			return fmt.Errorf("topic %s does not exist", cli.Clean(s.topic))
		case s.partition != wholeTopic && state.Partition(s.topic, s.partition) == nil:
			return fmt.Errorf("%s does not exist: the topic has %s", name(s.topic, s.partition), cli.Count(n, "partition"))
		}
	}
	return nil
}

// where returns the selected partitions that satisfy the predicate, sorted and without duplicates.
func (sel selection) where(state *replicas.State, is func(*replicas.Partition) bool) []*replicas.Partition {
	named := make(map[selector]bool, len(sel))
	for _, s := range sel {
		named[s] = true
	}
	return state.Where(func(p *replicas.Partition) bool {
		return (len(sel) == 0 || named[selector{p.Topic, wholeTopic}] || named[selector{p.Topic, p.Partition}]) && is(p)
	})
}

func anyPartition(*replicas.Partition) bool { return true }
