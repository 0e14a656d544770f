// SPDX-License-Identifier: Apache-2.0

// Package rulereport serves the tools around the rules of cep.DetectFrom. It finds the detections of a topology, and
// has the report on their rules that the console sends and "millrace rules" reads.
package rulereport

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
)

// A Detector is an operator that takes its patterns from a topic.
type Detector struct {
	Name, Topic string
	Node        *plan.Node
	Book        *plan.Store // opens as a [rulebook.Book]
}

// Detectors returns the detectors among the nodes of a topology.
func Detectors(nodes []*plan.Node) (all []Detector) {
	for _, source := range nodes {
		if !source.Log {
			continue
		}
		book := source.Children[0].Stores[0]
		name := strings.TrimSuffix(book.Name, rulebook.Suffix)
		i := slices.IndexFunc(nodes, func(n *plan.Node) bool { return len(n.Stores) > 0 && n.Stores[0].Name == name })
		all = append(all, Detector{name, source.Topic, nodes[i], book})
	}
	return all
}

// BookOf returns the detector's book in a running instance.
func (d Detector) BookOf(app *engine.App) (*rulebook.Book, error) {
	part, err := app.Global(d.Topic)
	if err != nil {
		return nil, err
	}
	return part.Store(d.Book.Name).(*rulebook.Book), nil
}

// Choose returns the detection with a name. If the name is empty, there must be only one.
func Choose[D any](all []D, nameOf func(D) string, name string) (none D, _ error) {
	var names []string
	for _, d := range all {
		if nameOf(d) == name || name == "" && len(all) == 1 {
			return d, nil
		}
		names = append(names, nameOf(d))
	}
	switch {
	case len(all) == 0:
		return none, errors.New("the application has no rules: it does not call cep.DetectFrom")
	case name == "":
		return none, fmt.Errorf("name the detection: the application has %s", strings.Join(names, ", "))
	}
	return none, fmt.Errorf("there is no detection %q: the application has %s", name, strings.Join(names, ", "))
}
