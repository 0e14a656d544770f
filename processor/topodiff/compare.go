// SPDX-License-Identifier: Apache-2.0

// Package topodiff reports, before a deployment, how a new version of a program affects the stores and topics of the
// old version. It compares the descriptions of two topologies and needs no broker. "millrace topology diff" prints the
// [Report], and [Check] runs the comparison in a test.
package topodiff

import (
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/millrace/millrace/processor"
)

// Check compares t with the deployed version of the program. deployed is the path of a file with that version's
// --describe=json output. Check returns an error if state or records would be lost, or if t would fail to start.
func Check(deployed string, t *processor.Topology) error {
	f, err := os.Open(deployed)
	if err != nil {
		return err
	}
	defer f.Close()
	old, err := Read(f)
	if err != nil {
		return fmt.Errorf("%s: %w", deployed, err)
	}
	now, err := t.Describe()
	if err != nil {
		return err
	}
	return Compare(old, now).Err()
}

// Compare reports the effects of replacing a topology. old describes the deployed version, and now the new one.
func Compare(old, now *processor.Description) *Report {
	c := comparison{old: index(old), now: index(now), detailed: old.Version > 0 && now.Version > 0}
	c.resegmented = resegmented(c.old, c.now)
	r := &Report{Application: now.Application, Unknown: c.unknown()}
	r.Items = slices.Concat(
		items("store", c.old.stores, c.now.stores, c.store),
		items("repartition", c.old.repartitions, c.now.repartitions, c.repartition),
		items("input", c.old.inputs, c.now.inputs, c.input),
		items("output", c.old.outputs, c.now.outputs, c.output))
	for _, it := range r.Items {
		if it.apart != "" {
			r.NotSideBySide = append(r.NotSideBySide, it.Kind+" "+it.Name+" "+it.apart)
		}
	}
	r.Loses, r.SideBySide = r.Err() != nil, len(r.NotSideBySide) == 0
	return r
}

type comparison struct {
	old, now    *version
	detailed    bool // both descriptions have more than names
	resegmented map[*tasks]string
}

func (c comparison) otherApplication() bool { return c.old.Application != c.now.Application }

// items compares the stores or topics of one kind, by calling the function compare for each name. If a version lacks
// the name, compare gets nil for that version.
func items[T any](kind string, old, now map[string]*T, compare func(it *Item, old, now *T)) []Item {
	both := maps.Clone(old)
	maps.Copy(both, now)
	var all []Item
	for _, name := range slices.Sorted(maps.Keys(both)) {
		it := Item{Kind: kind, Name: name, Fate: Kept}
		if old[name] == nil {
			it.Fate = New
		} else if now[name] == nil {
			it.Fate = LeftBehind
		}
		compare(&it, old[name], now[name])
		all = append(all, it)
	}
	return all
}

func (c comparison) unknown() []string {
	all := []string{"the results of functions, such as the key of a GroupBy; Config; the partition counts of topics"}
	for i, v := range []*version{c.old, c.now} {
		if v.Version == 0 {
			all = append(all, "kinds of stores, types, fields, windows and retention: the "+[]string{"old", "new"}[i]+
				" description has only names, so a store that is listed as kept may be refused or misread. Build that version with this release of Millrace and describe it again")
		}
	}
	return all
}
