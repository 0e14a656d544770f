// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// AddBacklogs adds the cluster's backlog topics to the set, as further inputs. A backlog topic holds the records that
// were still unread when a rescale gave an input topic more partitions. AddBacklogs must be called before other
// goroutines use the set.
func (t *Set) AddBacklogs(app string, all map[string]kafkaio.Topic) {
	t.Backlogs = map[string]string{}
	for input := range t.Subs {
		if name := plan.BacklogTopic(app, input); all[name].Partitions > 0 {
			t.Backlogs[name] = input
		}
	}
	for name, input := range t.Backlogs {
		t.Topics[name], t.Subs[name], t.Internal[name], t.Base[name] = all[name], t.Subs[input], true, all[name].Partitions
	}
}

// Needed lists the topics that the tasks of a sub-topology wait for before they start.
func (t *Set) Needed(sub *plan.Sub) []string {
	names := sub.Topics(nil)
	for _, name := range slices.Sorted(maps.Keys(t.Backlogs)) {
		if t.Subs[name] == sub {
			names = append(names, name)
		}
	}
	return names
}

// Counts returns the partition counts of the inputs and the internal topics, given the counts of the inputs. groups
// lists the co-partitioned topics.
func Counts(inputs map[string]int32, internals []plan.Internal, groups [][]string) (map[string]int32, error) {
	s := Survey{Counts: maps.Clone(inputs)}
	s.settleCounts(internals, groups)
	return s.Counts, s.fatal()
}
