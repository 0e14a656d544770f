// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/internal/dsl/rulereport"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/trial"
)

// A ruleRun is a trial of one rule. It compares nothing: the private topic of rules has only the candidate, and an
// extra sink collects the matches.
type ruleRun struct {
	*run
	detector rulereport.Detector
	value    []byte // of the candidate's record
	sink     *plan.Node
	read     map[int32]int64 // the next offset to read, for each partition of the sink's topic
	matches  trial.Matches
}

// newRuleRun checks the candidate.
func newRuleRun(r *run, graph *plan.Graph) (_ *ruleRun, err error) {
	t := &ruleRun{run: r, read: map[int32]int64{}, matches: trial.Matches{Rule: cmp.Or(r.Rule.Name, "candidate")}}
	t.detector, err = rulereport.Choose(rulereport.Detectors(graph.Nodes), func(d rulereport.Detector) string { return d.Name }, r.Rule.Detection)
	if err != nil {
		return nil, err
	}
	if t.value, err = json.Marshal(rulebook.Rule{Pattern: r.Rule.Pattern, Conditions: r.Rule.Conditions}); err == nil {
		err = t.detector.Book.Empty().(*rulebook.Book).Check(t.matches.Rule, t.value)
	}
	if err != nil {
		return nil, fmt.Errorf("the rule is rejected: %w", err)
	}
	return t, nil
}

func (t *ruleRun) try(ctx context.Context) (trial.Report, error) {
	for _, step := range []func(context.Context) error{t.openRows, t.survey, t.load, t.replay, t.listMatches} {
		if err := step(ctx); err != nil {
			return trial.Report{}, err
		}
	}
	return trial.Report{Application: t.plan.App, Records: t.records, Notes: t.notes, Matches: &t.matches}, nil
}

// survey finds the inputs that the detector depends on, and their retained records.
func (t *ruleRun) survey(ctx context.Context) (err error) {
	for _, n := range t.flows.causesOf(t.detector.Node.Parents) {
		if isCall(n) && n.Muted() {
			return fmt.Errorf("the events depend on MapValuesAsync at %s, which only --trial-calls lets the trial call", n.Place())
		}
	}
	if t.cut, err = t.describeCluster(ctx); err != nil {
		return err
	}
	if t.inputs, err = t.findInputs(); err != nil {
		return err
	}
	t.results = []*result{{writers: t.detector.Node.Parents}} // skipBefore keeps the input that they need
	for _, in := range t.inputs {
		if !t.flows.affects(in.sources, t.detector.Node.Parents...) {
			continue
		}
		if err := t.boundRetained(ctx, in); err != nil {
			return err
		}
		t.noteInput(in)
	}
	return nil
}

// boundRetained selects all records of an input that can be replayed.
func (t *ruleRun) boundRetained(ctx context.Context, in *input) (err error) {
	c := t.cut
	if c.ranges, err = t.Deployed.Ranges(ctx, c.partitions(in.topic)); err != nil {
		return err
	}
	for _, p := range c.partitions(in.topic) {
		have := c.ranges[p]
		in.parts = append(in.parts, &inputPart{Partition: p, start: max(have.Start, c.grownAt(p)), committed: have.End, end: have.End})
		if c.truncated(p) || c.grownAt(p) > 0 {
			t.note("topic %s has lost its oldest records, or has been rescaled: the trial starts after that", in.topic)
		}
	}
	return nil
}

// load fills the private cluster with the candidate and the input.
func (t *ruleRun) load(ctx context.Context) error {
	t.Log.Info("copying the input")
	if err := t.createTopics(ctx); err != nil {
		return err
	}
	err := kafkaio.Send(ctx, t.private, func(producer kafkaio.Producer) error {
		return producer.Append(kafkaio.NewDest(t.detector.Topic, 0), []byte(t.matches.Rule), t.value, max(t.From.UnixMilli(), 0), nil)
	})
	if err != nil {
		return err
	}
	return t.copyInputs(ctx, true)
}

// replay runs the topology to the end of the input, and then finishes it, which releases the events that still wait.
func (t *ruleRun) replay(ctx context.Context) error {
	t.Log.Info("trying the rule", "records", t.records)
	for _, finish := range []bool{false, true} {
		if finish && slices.ContainsFunc(t.flows.nodes, retriesLater) { // finishing would wait for them
			return nil
		}
		if err := t.runApp(ctx, processor.End{Time: t.Until, Finish: finish}, t.count); err != nil {
			return err
		}
		if err := t.readMatches(ctx, finish); err != nil {
			return err
		}
	}
	return nil
}

// count adds the rule's failures and drops in one run.
func (t *ruleRun) count(app *processor.App) error {
	book, err := t.detector.BookOf(instance.Of(app).Engine)
	if err != nil {
		return err
	}
	all, err := book.List(time.Now().UnixMilli())
	for _, s := range all {
		m := &t.matches
		m.Dropped, m.Failures, m.LastFailure = m.Dropped+s.Dropped, m.Failures+s.Failures, cmp.Or(s.LastFailure, m.LastFailure)
	}
	return err
}
