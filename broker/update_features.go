// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// UpdateFeatures (57), versions 0-2. The updates of a request are made all or none, and are durable when the answer
// comes. A protocol of groups is refused at level 0. Producers choose their protocol by transaction.version.

// The kinds of an update.
const (
	upgrade         = 1
	safeDowngrade   = 2
	unsafeDowngrade = 3
)

func (b *Broker) updateFeatures(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.UpdateFeaturesRequest)
	resp := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	err := b.authorize(r, acl.Alter, acl.Cluster())
	if err == nil {
		err = b.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) { return b.featureRecords(m, req) })
	}
	if resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err); err != nil {
		return resp
	}
	for _, u := range req.FeatureUpdates {
		resp.Results = append(resp.Results, kmsg.UpdateFeaturesResponseResult{Feature: u.Feature, ErrorMessage: new("NONE")})
	}
	return resp
}

// featureRecords returns a record for each level that req changes.
func (b *Broker) featureRecords(m *meta.Image, req *kmsg.UpdateFeaturesRequest) (records []meta.Record, _ error) {
	levels := make(map[string]int16)
	for _, u := range req.FeatureUpdates {
		if req.Version == 0 {
			if u.UpgradeType = upgrade; u.AllowDowngrade {
				u.UpgradeType = safeDowngrade
			}
		}
		if why := b.whyNoUpdate(m, &u); why != "" {
			return nil, refusal.New(kerr.InvalidUpdateVersion, "The update failed for all features since the following feature had an error: "+
				"Invalid update version %d for feature %s. %s", u.MaxVersionLevel, u.Feature, why)
		}
		levels[u.Feature] = u.MaxVersionLevel
	}
	for _, f := range features() {
		if level, ok := levels[f.name]; ok && level != f.levelIn(m) && !req.ValidateOnly {
			b.log.Info("changing the level of a feature", "feature", f.name, "from", f.levelIn(m), "to", level)
			records = append(records, meta.Feature{Name: f.name, Level: level})
		}
	}
	return records, nil
}

// whyNoUpdate returns Kafka's reason against an update, or "".
func (b *Broker) whyNoUpdate(m *meta.Image, u *kmsg.UpdateFeaturesRequestFeatureUpdate) string {
	_, fixed := clusterLevels[u.Feature]
	switch f, level := featureNamed(u.Feature), u.MaxVersionLevel; {
	case u.UpgradeType < upgrade || u.UpgradeType > unsafeDowngrade:
		return "The controller does not support the given upgrade type."
	case level < 0:
		return "A feature version cannot be less than 0."
	case f.name == "" && level == 0:
		return fmt.Sprintf("Feature %s not found.", u.Feature)
	case f.name == "":
		return fmt.Sprintf("Local controller %d does not support this feature.", b.cfg.NodeID)
	case level < f.min || level > f.max:
		return fmt.Sprintf("Local controller %d only supports versions %d-%d", b.cfg.NodeID, f.min, f.max)
	case b.cluster != nil && level != f.levelIn(m) && fixed:
		return "A cluster has only the level that is in force."
	case level < f.levelIn(m) && u.UpgradeType == upgrade:
		return "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."
	case level > f.levelIn(m) && u.UpgradeType != upgrade:
		return "Can't downgrade to a newer version."
	default:
		return ""
	}
}

// featureNamed returns a feature, or the zero value.
func featureNamed(name string) feature {
	for _, f := range features() {
		if f.name == name {
			return f
		}
	}
	return feature{}
}

// clusterLevels are the features whose level a cluster can't change.
var clusterLevels = map[string]int16{shareFeature: 0, "eligible.leader.replicas.version": 1}

// levelIn returns the level that is in force.
func (f feature) levelIn(m *meta.Image) int16 {
	if level, fixed := clusterLevels[f.name]; fixed && m.Brokers.Len() > 0 {
		return level
	}
	if set, ok := m.Features.Get(f.name); ok {
		return set.Level
	}
	return f.level
}

// require returns an error if an operator has set a feature below level.
func (b *Broker) require(name string, level int16) error {
	if name == shareFeature && b.cluster != nil {
		return refusal.New(kerr.UnsupportedVersion, "Share groups need a single broker, and this is a cluster.")
	}
	if now := featureNamed(name).levelIn(b.meta.Image()); now < level {
		return refusal.New(kerr.UnsupportedVersion, "The feature %s is at level %d, and this request needs %d.", name, now, level)
	}
	return nil
}
