// SPDX-License-Identifier: Apache-2.0

package newtopic

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const fullReplication = 3

// An attempt holds the settings of the next create request for a topic.
type attempt struct {
	Topic
	replicas int16
	// omitted is a bit mask of the optional configs that the request leaves out. A rejection does not say which config
	// caused it, so each retry increments the mask to try the next subset.
	omitted uint
}

func newAttempt(t Topic) *attempt {
	return &attempt{Topic: t, replicas: cmp.Or(t.Replication, fullReplication)}
}

// optional returns the names of the optional configs that apply.
func (a *attempt) optional() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.Optional)), func(name string) bool {
		_, required := a.Configs[name]
		return required || name == MinInSync && a.replicas < fullReplication
	})
}

func (a *attempt) request() kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = a.Name, a.Partitions, a.replicas
	for name, value := range a.Configs {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	for i, name := range a.optional() {
		if a.omitted&(1<<i) == 0 {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(a.Optional[name])})
		}
	}
	return t
}

func (a *attempt) leftOut() (names []string) {
	for i, name := range a.optional() {
		if a.omitted&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// fewerConfigs moves on to the next subset of optional configs. It returns false if the last attempt already omitted
// all of them.
func (a *attempt) fewerConfigs() bool {
	a.omitted++
	return a.omitted < 1<<len(a.optional())
}

// fewerReplicas lowers the replication factor, but not below the given minimum, and reports whether it could. It never
// changes a factor that the caller has chosen.
func (a *attempt) fewerReplicas(least int16) bool {
	if a.Replication != 0 || a.replicas <= least {
		return false
	}
	a.replicas, a.omitted = a.replicas-1, 0
	return true
}
