// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/refusal"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// UpdateFeatures (57), versions 0-2. The updates of a request are atomic, and durable before the response is sent.
// Level 0 of a group feature disables that group protocol. Producers choose their protocol by transaction.version.

// The upgrade types of an update.
const (
	upgrade         = 1
	safeDowngrade   = 2
	unsafeDowngrade = 3
)

func (h *clusterAPI) updateFeatures(ctx context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.UpdateFeaturesRequest)
	resp := req.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	err := h.auth.authorize(r, acl.Alter, acl.Cluster())
	if err == nil {
		err = h.meta.Change(ctx, func(m *meta.Image) ([]meta.Record, error) { return h.featureRecords(m, req) })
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
func (h *clusterAPI) featureRecords(m *meta.Image, req *kmsg.UpdateFeaturesRequest) (records []meta.Record, _ error) {
	levels := make(map[string]int16)
	for _, u := range req.FeatureUpdates {
		if req.Version == 0 {
			if u.UpgradeType = upgrade; u.AllowDowngrade {
				u.UpgradeType = safeDowngrade
			}
		}
		if why := h.updateProblem(m, &u); why != "" {
			return nil, refusal.New(kerr.InvalidUpdateVersion, "The update failed for all features since the following feature had an error: "+
				"Invalid update version %d for feature %s. %s", u.MaxVersionLevel, u.Feature, why)
		}
		levels[u.Feature] = u.MaxVersionLevel
	}
	for _, f := range features() {
		if level, ok := levels[f.name]; ok && level != f.levelIn(m) && !req.ValidateOnly {
			h.log.Info("changing the level of a feature", "feature", f.name, "from", f.levelIn(m), "to", level)
			records = append(records, meta.Feature{Name: f.name, Level: level})
		}
	}
	return records, nil
}

// updateProblem returns Kafka's reason for rejecting an update, or "" if it is valid.
func (h *clusterAPI) updateProblem(m *meta.Image, u *kmsg.UpdateFeaturesRequestFeatureUpdate) string {
	_, fixed := clusterLevels[u.Feature]
	switch f, level := featureNamed(u.Feature), u.MaxVersionLevel; {
	case u.UpgradeType < upgrade || u.UpgradeType > unsafeDowngrade:
		return "The controller does not support the given upgrade type."
	case level < 0:
		return "A feature version cannot be less than 0."
	case f.name == "" && level == 0:
		return fmt.Sprintf("Feature %s not found.", u.Feature)
	case f.name == "":
		return fmt.Sprintf("Local controller %d does not support this feature.", h.nodeID)
	case level < f.min || level > f.max:
		return fmt.Sprintf("Local controller %d only supports versions %d-%d", h.nodeID, f.min, f.max)
	case h.cluster != nil && level != f.levelIn(m) && fixed:
		return "The level of this feature can't be changed in a cluster."
	case level < f.levelIn(m) && u.UpgradeType == upgrade:
		return "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."
	case level > f.levelIn(m) && u.UpgradeType != upgrade:
		return "Can't downgrade to a newer version."
	default:
		return ""
	}
}
