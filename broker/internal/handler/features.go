// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
)

// A feature is a versioned capability that clients discover by name (KIP-584).
type feature struct {
	name     string
	min, max int16 // supported levels
	level    int16 // default level, until an administrator sets another
}

// features returns the features of this broker.
func features() []feature {
	return []feature{
		{name: "metadata.version", min: 33, max: 33, level: 33}, // 4.4-IV2: the broker can't act as an earlier release of Kafka
		{name: "group.version", min: 0, max: 1, level: 1},       // KIP-848 consumer groups
		{name: "streams.version", min: 0, max: 1, level: 1},     // KIP-1071 streams groups
		{name: "share.version", min: 0, max: 2, level: 2},       // KIP-932, and KIP-1191: dead-letter topics
		{name: "transaction.version", min: 0, max: 2, level: 2}, // KIP-890: an epoch for each transaction
		// The next two features have no effect on a single broker. They are listed because an upgrade to a Kafka
		// release version sets their levels.
		{name: "eligible.leader.replicas.version", min: 0, max: 1}, // KIP-966
		{name: "kraft.version", min: 0, max: 1},                    // KIP-853
	}
}

// shareFeature enables share groups from level 1, and their dead-letter topics from level 2.
const shareFeature = "share.version"

// featureNamed returns a feature, or the zero value.
func featureNamed(name string) feature {
	for _, f := range features() {
		if f.name == name {
			return f
		}
	}
	return feature{}
}

// clusterLevels are the feature levels that are fixed in a cluster.
var clusterLevels = map[string]int16{shareFeature: 0, "eligible.leader.replicas.version": 1}

// levelIn returns the feature's current level according to the metadata m.
func (f feature) levelIn(m *meta.Image) int16 {
	if level, fixed := clusterLevels[f.name]; fixed && m.Brokers.Len() > 0 {
		return level
	}
	if set, ok := m.Features.Get(f.name); ok {
		return set.Level
	}
	return f.level
}

// require returns an error if the current level of a feature is below level.
func (e *env) require(name string, level int16) error {
	if name == shareFeature && e.cluster != nil {
		return refusal.New(kerr.UnsupportedVersion, "Share groups need a single broker, and this is a cluster.")
	}
	if now := featureNamed(name).levelIn(e.meta.Image()); now < level {
		return refusal.New(kerr.UnsupportedVersion, "The feature %s is at level %d, and this request needs %d.", name, now, level)
	}
	return nil
}

// HasDeadLetters reports whether the level of share.version in m enables dead-letter topics for share groups.
func HasDeadLetters(m *meta.Image) bool { return featureNamed(shareFeature).levelIn(m) >= 2 }
