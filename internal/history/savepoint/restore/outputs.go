// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/plan"
)

// planOutputs finds the output tables to correct, and reports the abandoned records of the other outputs.
func (j *job) planOutputs(ctx context.Context) error {
	now := cmp.Or(j.current.Outputs, new(layout.Outputs))
	if now.Routed || j.saved.Layout.Outputs.Routed {
		j.notef("a sink chooses its topics for each record: what the abandoned run wrote to them stays")
	}
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(j.saved.Layout.Outputs.Topics, now.Topics))))
	for _, name := range j.KeepOutputs {
		if !slices.Contains(names, name) {
			return fmt.Errorf("--keep-outputs: %q is not an output of the application, which writes %q", name, names)
		}
	}
	logs, err := j.Logs(ctx, names...)
	if err != nil {
		return err
	}
	policies, err := savepoint.CleanupPolicies(ctx, j.Cluster, names)
	if err != nil {
		return err
	}
	for _, name := range names {
		log, ok := logs[name]
		if !ok {
			j.notef("output %s does not exist any more", name)
			continue
		}
		was := j.outputAtSavepoint(log)
		if was == nil {
			j.notef("output %s stays as it is: the abandoned version began to write it, and what it held before is unknown", name)
			continue
		}
		isTable := policies[name].Compacts() || was.Whole || slices.Contains(j.saved.Layout.Outputs.Tables, name) ||
			j.saved.Topic(name) == nil && slices.Contains(now.Tables, name)
		if err := j.planOutput(ctx, table{was, log, policies[name]}, isTable && !slices.Contains(j.KeepOutputs, name)); err != nil {
			return err
		}
	}
	return nil
}

// outputAtSavepoint returns an output as it was at the savepoint, or nil if that is unknown.
func (j *job) outputAtSavepoint(log topicadmin.Log) *savepoint.Topic {
	was := j.saved.Topic(log.Name)
	switch {
	case was != nil && was.Role.IsOutput() && (was.ID == log.ID || was.Whole):
		return was
	case was != nil && was.Role.IsOutput(), !j.saved.Existed(log.Name): // the topic was created since
		return &savepoint.Topic{Name: log.Name, ID: log.ID, Role: savepoint.Output, Partitions: make([]savepoint.Partition, log.Partitions())}
	}
	return nil
}

func (j *job) planOutput(ctx context.Context, t table, correct bool) error {
	if t.was.Role == savepoint.ReadBack {
		if err := j.checkReadBack(ctx, t); err != nil {
			return err
		}
	}
	switch {
	case !correct:
		for n, end := range t.log.Ends {
			if from := t.endAtSavepoint(n); end > from {
				j.report.Abandoned = append(j.report.Abandoned, Range{t.log.Name, int32(n), from, end})
			}
		}
	case len(t.log.Ends) != len(t.was.Partitions):
		return fmt.Errorf("output table %q has %d partitions, and had %d at the savepoint, so its rows cannot be put back: --keep-outputs %[1]s leaves it as it is",
			t.log.Name, len(t.log.Ends), len(t.was.Partitions))
	case t.policy.Compacts() && !t.was.Whole && slices.ContainsFunc(t.was.Partitions, func(p savepoint.Partition) bool { return p.End > 0 }):
		return fmt.Errorf("output table %q was not compacted at the savepoint, which therefore lacks its rows: --keep-outputs %[1]s leaves it as it is", t.log.Name)
	default:
		j.tables = append(j.tables, t)
	}
	return nil
}

var errUnknownWriter = errors.New("unknown writer")

// checkReadBack fails if skipping the new records of an output that the application reads back could lose input. Only
// the records of an ordered topic show that the application wrote them.
func (j *job) checkReadBack(ctx context.Context, t table) error {
	from := make([]int64, len(t.log.Ends))
	for n := range from {
		from[n] = t.endAtSavepoint(n)
	}
	if slices.Equal(from, t.log.Ends) {
		return nil
	}
	j.notef("the application reads its output %s: it skips the abandoned records, and those that it had not read at the savepoint are appended again", t.log.Name)
	if j.SoleWriter {
		return nil
	}
	for _, r := range j.Readers(t.log, from, t.log.Ends) {
		err := kafkaio.Each(ctx, r, func(r *plan.Raw) error {
			if slices.ContainsFunc(r.Headers, func(h plan.Header) bool { return h.Key == order.Header || h.Key == restoredHeader }) {
				return nil
			}
			return errUnknownWriter
		})
		if errors.Is(err, errUnknownWriter) {
			return fmt.Errorf("the application writes and reads topic %q, and must skip all that was written to it since the savepoint. "+
				"Records of other producers would be lost: if there are none, confirm that with --sole-writer", t.log.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
