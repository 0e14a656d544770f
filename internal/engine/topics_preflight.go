// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"

	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// A Finding is a problem with a topic that the user should know of before the application starts.
type Finding = topics.Finding

// Preflight compares the plan's topics with the cluster's, and changes nothing. It fails if the configuration is
// invalid or the cluster does not respond.
func Preflight(ctx context.Context, p *plan.Plan, cfg Config) ([]Finding, error) {
	cfg = cfg.withDefaults()
	lc := cfg.Link
	lc.Group = p.App
	c, err := cfg.Connect(lc)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	findings, err := topics.Preflight(ctx, c, p, cfg.Policies)
	if err != nil || cfg.WriteExpiredResults {
		return findings, err
	}
	return append(findings, topics.LimitsOf(ctx, c, p, cfg.Policies, cfg.Log).HiddenOutputs()...), nil
}
