// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// Leftovers lists the topics that are named like internal topics of the application but are not in its plan, such as
// the changelog of a removed or renamed store. They are only reported, never deleted, because they may belong to
// another application: the topics of "shop-eu" also look like topics of "shop".
func Leftovers(all map[string]kafkaio.Topic, p *plan.Plan, m plan.Matches) []string {
	used := map[string]bool{plan.LayoutTopic(p.App): true, ending.Topic(p.App): true}
	for _, input := range sourceTopics(p, m) {
		used[plan.BacklogTopic(p.App, input)] = true
	}
	for _, in := range p.Internals(m) {
		used[in.Name] = true
	}
	var left []string
	for name := range all {
		rest, ours := strings.CutPrefix(name, p.App+"-")
		if ours && !used[name] && (strings.HasSuffix(rest, "-changelog") || strings.HasSuffix(rest, "-repartition")) {
			left = append(left, name)
		}
	}
	slices.Sort(left)
	return left
}
