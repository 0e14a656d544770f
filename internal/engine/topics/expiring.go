// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// trimmedConfigs are those of changelogs from which records are deleted, and by nobody else.
var trimmedConfigs = map[string]string{cleanupPolicy: "compact,delete", retentionMs: "-1", retentionBytes: "-1"}

// expiring finds the changelogs of stores whose rows expire.
func expiring(p *plan.Plan) map[string]bool {
	found := map[string]bool{}
	for _, sub := range p.Subs {
		for _, def := range sub.Stores {
			_, found[p.Changelog(def.Name)] = def.Empty().(state.Timed)
		}
	}
	return found
}

// LetTrim makes sure that records of a changelog can be deleted: brokers refuse it where a topic is
// compacted only, as those are that older versions have made. changed says that the topic was one:
// its leader may learn that it is none any more a moment later.
func LetTrim(ctx context.Context, c kafkaio.Cluster, topic string) (changed bool, _ error) {
	policy, err := c.TopicConfig(ctx, topic, cleanupPolicy)
	if err != nil || strings.Contains(policy, "delete") {
		return false, err
	}
	err = c.SetTopicConfigs(ctx, topic, trimmedConfigs)
	if err != nil {
		return false, fmt.Errorf("let records of changelog %q be deleted: %w", topic, err)
	}
	return true, nil
}
