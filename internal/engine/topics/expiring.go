// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// trimmedConfigs are the configs of a changelog whose old records the application deletes itself. The brokers'
// retention is off.
var trimmedConfigs = map[string]string{cleanupPolicy: "compact,delete", retentionMs: "-1", retentionBytes: "-1"}

// expiring reports for each changelog whether the rows of its store expire.
func expiring(p *plan.Plan) map[string]bool {
	found := map[string]bool{}
	for _, sub := range p.Subs {
		for _, def := range sub.Stores {
			_, found[p.Changelog(def.Name)] = def.Empty().(statestore.Timed)
		}
	}
	return found
}

// LetTrim ensures that the application can delete records from a changelog. Older releases created changelogs with
// cleanup.policy=compact, for which brokers reject DeleteRecords. changed reports that LetTrim has changed the config;
// the partition leaders may apply it a moment later.
func LetTrim(ctx context.Context, c kafkaio.Cluster, topic string) (changed bool, _ error) {
	policy, err := c.TopicConfig(ctx, topic, cleanupPolicy)
	if err != nil || strings.Contains(policy, "delete") {
		return false, err
	}
	err = c.SetTopicConfigs(ctx, topic, trimmedConfigs)
	if err != nil {
		return false, fmt.Errorf("enable record deletion for changelog %q: %w", topic, err)
	}
	return true, nil
}
