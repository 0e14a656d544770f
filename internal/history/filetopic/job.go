// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/plan"
)

// sortMemory is the memory in which records are sorted. Nothing else runs at that time.
const sortMemory = 32 << 20

// A Job holds the checked bindings of one run. It must be closed.
type Job struct {
	graph   *plan.Graph
	inputs  []*input
	outputs []*output
	timed   bool // an input has real times
}

// An Env is where a job runs.
type Env struct {
	Client     []kgo.Opt // for the broker, whose topics are empty and keep all records
	Partitions int32
	Dir        string // for temporary files
	Log        *slog.Logger
	Status     *statusline.Line
}

// NewJob checks the bindings against a topology, finds the input files, and reserves the output files.
func NewJob(g *plan.Graph, policies plan.Policies, inputs, outputs []Binding) (*Job, error) {
	j := &Job{graph: g}
	if len(inputs) == 0 {
		return nil, errors.New("a run over files needs an input")
	}
	bound := map[[2]string]bool{}
	for _, b := range inputs {
		if err := j.addInput(b, bound); err != nil {
			return nil, fmt.Errorf("input %s: %w", b.Topic, err)
		}
	}
	for _, b := range outputs {
		if err := j.addOutput(b, plan.Written(g.Nodes, policies)); err != nil {
			return nil, errors.Join(fmt.Errorf("output %s=%s: %w", b.Topic, b.Path, err), j.Close())
		}
	}
	return j, nil
}

// addInput adds an input. The map bound has the topics and files of the earlier ones.
func (j *Job) addInput(b Binding, bound map[[2]string]bool) error {
	sources := sourcesOf(j.graph, b.Topic)
	if len(sources) == 0 {
		return unknown("input topic", b.Topic, "the program reads", append(readTopics(j.graph), patterns(j.graph)...))
	}
	in, err := newInput(b, sources[0])
	if err != nil {
		return err
	}
	for _, name := range in.files {
		id := [2]string{b.Topic, resolved(name)}
		if name == stdio {
			id[0] = ""
		}
		if bound[id] {
			return fmt.Errorf("%s would be read twice", name)
		}
		bound[id] = true
	}
	j.inputs = append(j.inputs, in)
	return nil
}

func patterns(g *plan.Graph) (all []string) {
	for _, n := range g.Nodes {
		if n.Pattern != nil {
			all = append(all, "the topics that match "+n.Pattern.Expr)
		}
	}
	return all
}

func (j *Job) addOutput(b Binding, written []string) error {
	if !slices.Contains(written, b.Topic) && len(sinksOf(j.graph, "")) == 0 { // a sink without a topic chooses any
		return unknown("output topic", b.Topic, "the program writes", written)
	}
	out, err := newOutput(b, sinksOf(j.graph, b.Topic))
	switch {
	case err != nil:
		return err
	case slices.ContainsFunc(j.inputs, func(in *input) bool { return in.covers(out.target) }):
		return errors.New("that file is also an input, or the next run would read it as one")
	case slices.ContainsFunc(j.outputs, func(other *output) bool { return other.target == out.target }):
		return errors.New("another output has the same path")
	}
	if err := out.reserve(); err != nil {
		return err
	}
	j.outputs = append(j.outputs, out)
	return nil
}

// Unbound returns the topics that the topology only reads, and those that it only writes, that have no file.
func (j *Job) Unbound() (inputs, outputs []string) {
	read, written := readTopics(j.graph), plan.Written(j.graph.Nodes, plan.Policies{})
	inputs = slices.DeleteFunc(slices.Clone(read), func(topic string) bool {
		return slices.Contains(written, topic) || slices.ContainsFunc(j.inputs, func(in *input) bool { return in.Topic == topic })
	})
	outputs = slices.DeleteFunc(written, func(topic string) bool {
		return slices.Contains(read, topic) || slices.ContainsFunc(j.outputs, func(out *output) bool { return out.Topic == topic })
	})
	return inputs, outputs
}

// Close removes the output files that are not published.
func (j *Job) Close() error {
	var errs []error
	for _, out := range j.outputs {
		errs = append(errs, out.draft.discard())
	}
	return errors.Join(errs...)
}
