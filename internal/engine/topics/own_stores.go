// SPDX-License-Identifier: Apache-2.0

package topics

import "github.com/millrace/millrace/internal/plan"

// checkOwnStores finds custom processors that use a store after an operator has changed the keys, with no repartition
// in between. The state of one key would be scattered over all partitions.
func (s *Survey) checkOwnStores(p *plan.Plan) {
	for _, sub := range p.Subs {
		for _, topic := range sub.Topics(s.Matches) {
			if s.Counts[topic] < 2 {
				continue
			}
			for _, n := range sub.Nodes {
				if n.Strewn {
					s.add(true, topic, "has %d partitions, and %s %q at %s has a store downstream of an operator that may change the key, so each partition would see only some records of a key: "+
						"call Repartition before it, and give a store that already has rows a new name. If the key stays the same, or rows per partition are intended, pass processor.PerPartition(store)",
						s.Counts[topic], n.Op, n.Name, n.Place())
				}
			}
			break
		}
	}
}
