// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/opaque"
)

// A Topology defines a streaming application. Packages kstream and ktable add operators to it, and [Start] runs it.
// Build it on one goroutine, and do not change it after it has been started.
type Topology struct {
	graph
}

type graph = opaque.Value[*plan.Graph]

// NewTopology returns an empty topology. The application id names the consumer group and prefixes the internal topics
// (<id>-<name>-repartition and <id>-<name>-changelog). It must be the same in every instance and every version of the
// program.
func NewTopology(applicationID string) *Topology {
	return &Topology{opaque.New(plan.NewGraph(applicationID))}
}

// AddTopology adds an independent topology to the application and returns it. Starting t runs all its topologies with
// one consumer group, one pool of workers and one memory limit.
//
//	app := processor.NewTopology("shop")
//	billing(app.AddTopology("billing"))
//	shipping(app.AddTopology("shipping"))
//
// No task runs operators of two topologies, so adding, removing or reordering one does not affect the others. One
// topology may read a topic that another writes, and all may join the same global table. [Topology.Check] rejects two
// topologies that read the same topic or use the same store.
//
// The name given here appears in descriptions, errors, metrics and the console. It is not part of the names of stores
// and repartition topics. So stores and repartition topics need names that are unique in the whole application, and
// they keep their data when their operators move to another topology.
func (t *Topology) AddTopology(name string) *Topology {
	return &Topology{opaque.New(plan.GraphOf(t).AddTopology(name))}
}

// ApplicationID returns the id that was passed to NewTopology.
func (t *Topology) ApplicationID() string { return plan.GraphOf(t).App }

// InTrial reports whether t is running in a trial (millrace.Trial, or the flag --trial). A trial mutes Foreach,
// TryForeach, Peek and MapValuesAsync. Any other function of the program that acts on the outside world should call
// InTrial first. It returns false while the topology is being defined.
func (t *Topology) InTrial() bool { return plan.GraphOf(t).InTrial() }

// Check returns all errors in the definition, joined, such as a type without a serde, or a name that is missing,
// duplicate or invalid in a topic name. Each error begins with the file and line of the call that caused it.
func (t *Topology) Check() error { return plan.GraphOf(t).Check() }

// A Finding is a problem with a topic that the application uses: the topic is missing, or has an unsuitable partition
// count or config.
type Finding struct {
	Topic   string
	Problem string
	Fatal   bool // the application would not start
	Pattern bool // Topic is a regular expression
}

// String returns the finding as a sentence.
func (f Finding) String() string { return engine.Finding(f).String() }

// Preflight checks the topics that t needs against the cluster of cfg, without changing anything. It reports missing
// source topics, co-partitioned topics whose partition counts differ, and internal topics that are unsuitable or will
// be created. A fatal finding would fail the start. The error reports an invalid topology or configuration, or a
// cluster that does not respond before ctx ends.
func (t *Topology) Preflight(ctx context.Context, cfg Config) ([]Finding, error) {
	p, err := t.build()
	if err != nil {
		return nil, err
	}
	findings, err := engine.Preflight(ctx, p, cfg.engine())
	if err != nil {
		return nil, fmt.Errorf("preflight of %s: %w", t.ApplicationID(), err)
	}
	return convertAll(findings, func(f engine.Finding) Finding { return Finding(f) }), nil
}

func (t *Topology) build() (*plan.Plan, error) {
	p, err := plan.GraphOf(t).Build()
	if err != nil {
		return nil, fmt.Errorf("topology %s:\n%w", t.ApplicationID(), err)
	}
	return p, nil
}
