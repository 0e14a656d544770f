// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// Preflight compares the plan's topics with the cluster's and changes nothing.
func Preflight(ctx context.Context, c kafkaio.Cluster, p *plan.Plan, policies plan.Policies) ([]Finding, error) {
	s, err := survey(ctx, c, p)
	if err != nil {
		return nil, err
	}
	written := p.Written(policies)
	outputs, err := c.Topics(ctx, written...)
	if err != nil {
		return nil, err
	}
	chosen := chosenSinks(p) // sinks that choose partitions; survey has already checked their topics
	for _, name := range written {
		if _, ok := outputs[name]; !ok && !chosen[name] {
			s.add(false, name, "does not exist: the application writes to it, and starts only if the brokers create topics on demand")
		}
	}
	all, err := c.AllTopics(ctx)
	if err != nil {
		return nil, err
	}
	for _, topic := range Leftovers(all, p, s.Matches) {
		s.add(false, topic, "is named like an internal topic but belongs to nothing in the topology: it can be deleted if it is left from a removed or renamed operator, and no other application uses it")
	}
	return s.Findings, nil
}
