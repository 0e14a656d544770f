// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/encoding/storeformat"
)

// checkUpgrades finds stores whose struct values have a declared upgrade elsewhere in the graph, but not in the store's
// own serde. Such a store would misread old values as new ones, because its format check sees only the struct's name.
func (g *Graph) checkUpgrades() (errs []error) {
	upgraded := map[string]bool{}
	for _, e := range g.encodings {
		if last := e[len(e)-1]; len(e) > 1 && last.Fields()[""] == "struct" {
			upgraded[last.Name] = true
		}
	}
	if len(upgraded) == 0 || len(g.errs) > 0 { // a store with an error can't be opened
		return nil
	}
	seen := map[*Store]bool{}
	for _, n := range g.Nodes {
		for _, s := range n.Stores {
			if seen[s] || slices.ContainsFunc(n.Parents, func(p *Node) bool { return p.Global }) {
				continue
			}
			seen[s] = true
			serdes := s.Empty().Serdes()
			for _, name := range slices.Sorted(maps.Keys(upgraded)) {
				if storeformat.Uses(serdes, name) {
					errs = append(errs, fmt.Errorf("%s: store %q holds %s without the upgrade that the type has elsewhere, so it could misread old values: give it that serde with Values; if it has new values already, give it an upgrade that changes nothing", s.Site, s.Name, name))
				}
			}
		}
	}
	return errs
}

// Upgrades returns the number of value upgrades of each store, by store name.
func (p *Plan) Upgrades() map[string]int {
	of := map[string]int{}
	for _, sub := range p.Subs {
		for _, s := range sub.Stores {
			of[s.Name] = storeformat.Upgrades(s.Empty().Serdes())
		}
	}
	return of
}
