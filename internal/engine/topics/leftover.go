// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// Leftovers lists topics that are named as internal ones of the application and belong to
// nothing in its plan: of a store or a grouping that was removed or has another name now.
// A topic of another application whose id begins with this one's looks alike, so they are
// told of and no more.
func Leftovers(all map[string]kafkaio.Topic, p *plan.Plan, m plan.Matches) []string {
	used := map[string]bool{plan.LayoutTopic(p.App): true}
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
