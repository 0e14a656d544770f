// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// Outputs describes the topics that an application writes for others. A return to a savepoint corrects or reports what
// was written to them since.
type Outputs struct {
	Topics []string `json:"topics"`           // including dead-letter topics
	Tables []string `json:"tables,omitempty"` // the topics that only tables write
	// Routed is true if a sink chooses the topic for each record. Such topics are not listed.
	Routed bool `json:"routed,omitempty"`
}

// OutputsOf returns the outputs of a plan. policies are the application's default policies.
func OutputsOf(p *plan.Plan, policies plan.Policies) *Outputs {
	o := &Outputs{Topics: p.Written(policies)}
	streams := p.DeadLetters(policies)
	for _, sub := range p.Subs {
		for _, n := range sub.Nodes {
			if n.Kind == plan.Sink && !n.Table {
				streams = append(streams, n.Topic)
			}
			o.Routed = o.Routed || n.Kind == plan.Sink && n.Topic == ""
		}
	}
	o.Tables = slices.DeleteFunc(slices.Clone(o.Topics), func(name string) bool { return slices.Contains(streams, name) })
	return o
}

// RestoreTopic names the journal of a return to a savepoint. It is named like a changelog, so that a reset deletes it.
func RestoreTopic(app string) string { return app + "-millrace.restore-changelog" }

// CheckRestored fails if a return to a savepoint is unfinished. found holds the topics that exist.
func CheckRestored(app string, found map[string]kafkaio.Topic) error {
	if _, ok := found[RestoreTopic(app)]; ok {
		return fmt.Errorf("a return to a savepoint is not finished: run \"millrace app restore %s DIR\" again", app)
	}
	return nil
}
