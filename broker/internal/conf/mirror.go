// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"maps"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/broker/mirrors"
)

// mirrorOptions are the configs of mirror topics, which are copies of another cluster's topics. No other topic has
// them.
var mirrorOptions = []Option{
	{
		Topic: mirrors.StateConfig, Type: typeStr, Unlisted: true,
		allowed: []string{string(mirrors.Following), string(mirrors.Stopped), string(mirrors.Draining), string(mirrors.Promoting)},
		Doc:     "The state of a mirror topic: following, stopped, draining (promoted once it has all records) or promoting (promoted immediately).",
	},
	{Topic: mirrors.SourceConfig, Type: typeStr, Unlisted: true, Doc: "The ids of the cluster and the topic that a mirror topic copies. The broker sets it."},
	{Topic: mirrors.ReasonConfig, Type: typeStr, Unlisted: true, Doc: "Why the broker has stopped a mirror topic. The broker sets it."},
}

// OfMirror reports whether the named config exists only on mirror topics.
func OfMirror(name string) bool { return strings.HasPrefix(name, "mirror.") }

// clusterLocal reports whether a topic config concerns the brokers and disks of one cluster. A mirror topic keeps its
// own value of such a config.
func clusterLocal(name string) bool {
	switch name {
	case "min.insync.replicas", "unclean.leader.election.enable", "flush.messages", "flush.ms",
		"leader.replication.throttled.replicas", "follower.replication.throttled.replicas":
		return true
	}
	return false
}

// Mirrored returns the configs to set on a mirror topic. old holds its current configs, and source describes the
// configs of the topic that it copies. Values that this broker rejects are omitted.
//
// A value that the source topic only inherits from its brokers is set too, if this broker's default differs. Otherwise,
// once the mirror is promoted to an ordinary topic, retention could delete records that the source would have kept.
func (d *Defaults) Mirrored(old map[string]string, source []kmsg.DescribeConfigsResponseResourceConfig) map[string]string {
	set := make(map[string]string)
	for name, value := range old {
		if OfMirror(name) || clusterLocal(name) {
			set[name] = value
		}
	}
	for _, c := range source {
		o := find(kmsg.ConfigResourceTypeTopic, c.Name)
		if o == nil || o.Inert || OfMirror(c.Name) || clusterLocal(c.Name) || c.Value == nil || o.Check(c.Name, *c.Value) != nil {
			continue
		}
		if here, _ := (&Layers{Defaults: d}).Value(o); c.Source == kmsg.ConfigSourceDynamicTopicConfig || *c.Value != here {
			set[c.Name] = *c.Value
		}
	}
	return set
}

// ClientChange returns the configs of a topic after a client has asked to change them from old to next. A mirror topic
// remains a mirror even if next omits the mirror configs.
func ClientChange(old, next map[string]string) (map[string]string, error) {
	before, set := mirrors.State(old[mirrors.StateConfig]), make(map[string]string)
	for name, value := range next {
		switch was, ok := old[name]; {
		case ok && was == value, before == "" && !OfMirror(name), clusterLocal(name):
		case before == "":
			return nil, refusal.New(ErrInvalid, "The topic is not a mirror topic, and only the broker creates those: %s can't be set.", name)
		case name != mirrors.StateConfig:
			return nil, refusal.New(ErrInvalid, "A mirror topic has its source's configs: %s can't be set before the promotion.", name)
		case before == mirrors.Promoting:
			return nil, refusal.New(ErrInvalid, "The mirror topic is being promoted, which can't be undone.")
		}
	}
	for name, value := range old {
		if before != "" && !clusterLocal(name) {
			set[name] = value
		}
	}
	maps.Copy(set, next)
	if state := strings.TrimSpace(set[mirrors.StateConfig]); state != "" {
		set[mirrors.StateConfig] = state
	}
	if mirrors.State(set[mirrors.StateConfig]) != mirrors.Stopped {
		delete(set, mirrors.ReasonConfig)
	}
	return set, nil
}
