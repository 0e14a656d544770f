// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/history/trialrun/rowdiff"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/trial"
)

// A result is an output topic or a store that the trial compares.
type result struct {
	trial.Result
	topic   string // for a store, its changelog
	writers []*plan.Node
	causes  []*plan.Node
	mode    rowdiff.Mode
	codec   codec
	windows *windows // nil unless it is a store of windows or sessions

	join *rowdiff.Join
	// heldBack is true if the deployed version has updates for the result in a buffer: see paced.go.
	heldBack bool
	// untimed is true if the deployed topic replaces the timestamps of its records.
	untimed bool
	// otherTime is true if the timestamps are not event times: if untimed is set, or if dead letters keep their input's.
	otherTime bool
	// deletedUntil has the latest timestamp of a deleted record, for each deployed partition that has lost any.
	deletedUntil map[int32]int64
	tried        map[int32]int64 // the next offset to read, for each private partition
}

// waitsForTime reports whether records reach the topic when time advances.
func (res *result) waitsForTime() bool {
	return res.Skipped == "" && (res.paced() || !res.Store && res.delayed())
}

func (res *result) delayed() bool {
	return slices.ContainsFunc(res.causes, func(n *plan.Node) bool { return n.DelayMs > 0 })
}

// chooses reports whether the new version has a sink that chooses its topics.
func (r *run) chooses() bool { return len(r.sinksOf("")) > 0 }

func (r *run) sinksOf(topic string) []*plan.Node {
	return r.flows.where(func(n *plan.Node) bool { return n.Kind == plan.Sink && n.Topic == topic })
}

// findResults returns the output topics, and then the stores.
func (r *run) findResults() (results []*result) {
	for _, topic := range r.plan.Written(r.policies()) {
		results = append(results, r.topicResult(topic, r.sinksOf(topic)))
	}
	for _, sub := range r.plan.Subs {
		for _, st := range sub.Stores {
			if res := r.storeResult(st); res != nil {
				results = append(results, res)
			}
		}
	}
	return results
}

func (r *run) topicResult(topic string, sinks []*plan.Node) *result {
	res := &result{Result: trial.Result{Name: topic}, topic: topic, untimed: r.cut.configs[topic][timestampType] == "LogAppendTime"}
	for _, sink := range sinks {
		res.codec = codec{keys: sink.Keys, values: sink.Values, published: true}
		if updates, rekeyed := r.flows.updates(sink); updates && rekeyed && !res.untimed {
			res.mode = rowdiff.Latest
		} else if updates {
			res.mode = rowdiff.Last
		}
	}
	if r.cut.compacts(topic) {
		res.mode = rowdiff.Last
	}
	if r.saved != nil && r.saved.Topic(topic) == nil && r.saved.Existed(topic) {
		res.Skipped = "the savepoint does not show which of its records are older"
	}
	failing := r.flows.where(func(n *plan.Node) bool { return r.sendsDeadLetters(n, topic) })
	res.otherTime = res.untimed || slices.ContainsFunc(r.flows.causesOf(failing), func(n *plan.Node) bool { return n.Extracts })
	return r.writtenBy(res, slices.Concat(sinks, failing))
}

func (r *run) sendsDeadLetters(n *plan.Node, topic string) bool {
	stage := [...]plan.Stage{plan.Source: plan.Decoding, plan.Operator: plan.Processing, plan.Sink: plan.Producing}[n.Kind]
	policy := cmp.Or(n.Policy, new(r.policies()[stage]))
	return policy.Action == plan.DeadLetter && policy.Topic == topic
}

// storeResult returns nil for the private stores of operators, whose rows depend on timing or on offsets.
func (r *run) storeResult(st *plan.Store) *result {
	store, ok := st.Empty().(statestore.Readable)
	if !ok {
		return nil
	}
	options, _ := windowOptions(store)
	standard := st.Rows.Format == "" || st.Rows.Format == plan.SliceRows && !st.Rows.Slices.Sliding
	if !standard || !st.Java.Same || options.Duplicates { // the stores that Kafka Streams has too hold the program's rows
		return nil
	}
	res := &result{Result: trial.Result{Name: st.Name, Store: true}, topic: r.plan.Changelog(st.Name), mode: rowdiff.Last, windows: windowsOf(store)}
	if res.codec.keys, res.codec.values = store.Texts(); st.Rows.OwnKeys {
		res.mode = rowdiff.PerPartition
	}
	if _, ok := r.cut.topics[res.topic]; !ok {
		res.Skipped = "the deployed version does not have it"
	}
	return r.writtenBy(res, r.flows.where(func(n *plan.Node) bool { return writesStore(n, st) }))
}

// writtenBy completes a result.
func (r *run) writtenBy(res *result, writers []*plan.Node) *result {
	res.writers, res.causes, res.ByKey = writers, r.flows.causesOf(writers), res.mode != rowdiff.Records
	res.deletedUntil, res.tried = map[int32]int64{}, map[int32]int64{}
	for _, n := range res.causes {
		switch {
		case !n.Muted():
		case isCall(n):
			res.Skipped = fmt.Sprintf("it depends on MapValuesAsync at %s, which only --trial-calls lets the trial call", n.Place())
		case n.Op == "foreach":
			res.Skipped = fmt.Sprintf("it gets the failures of the muted operator at %s", n.Place())
		}
	}
	return res
}

// rules returns the rules for comparing a result. They may skip the result.
func (r *run) rules(res *result) rowdiff.Rules {
	rules := rowdiff.Rules{
		Mode: res.mode, Canonical: res.codec.canonical, From: always, Until: never, OpenFrom: r.openFrom(res),
		Expired: res.windows.expired, Deleted: res.deleted, Repeats: r.Engine.Guarantee == processor.AtLeastOnce,
	}
	if !r.From.IsZero() {
		rules.From = r.From.UnixMilli()
	}
	if !r.Until.IsZero() {
		rules.Until = r.Until.UnixMilli()
	}
	for _, in := range r.inputs {
		if in.lost() && r.flows.affects(in.sources, res.writers...) {
			if rules.From = max(rules.From, later(later(in.lostUntil, 1), r.flows.memory(in.sources, res.writers))); rules.From == never {
				res.Skipped = fmt.Sprintf("its rows depend on records that topic %s has lost", in.topic)
				return rules
			}
		}
	}
	if res.otherTime && (rules.From != always || rules.Until != never) {
		res.Skipped = "its timestamps are not event times, so they do not show which records are in the range of the trial"
	}
	return rules
}

// openFrom returns the timestamp from which the unsettled input can create rows. For sessions it is earlier than that
// input, because a session keeps its timestamp when it grows backwards.
func (r *run) openFrom(res *result) int64 {
	if res.heldBack {
		return always
	}
	from := r.cut.settled
	for _, n := range res.causes {
		for _, st := range n.Stores {
			if s, ok := sessionOptions(st.Empty()); ok && from != never {
				from = min(from, max(r.cut.settled, 0)-s.Needed)
			}
		}
	}
	return from
}

// deleted implements [rowdiff.Rules.Deleted].
func (res *result) deleted(r *rowdiff.Record) bool {
	for partition, until := range res.deletedUntil {
		if r.Timestamp <= until && (r.Partition == partition || r.Partition == anyPartition) {
			return true
		}
	}
	return false
}

const examplesPerKind = 3

// visitor returns the function that counts the rows, keeps examples, and passes each difference to report, if that is
// not nil.
func (res *result) visitor(report func(trial.Difference) error) rowdiff.Visit {
	counts := [...]*int64{
		rowdiff.Equal: &res.Equal, rowdiff.Changed: &res.Changed, rowdiff.Missing: &res.Missing, rowdiff.Added: &res.Added,
		rowdiff.Pending: &res.Pending, rowdiff.Outside: &res.Outside, rowdiff.Duplicate: &res.Duplicates,
	}
	return func(o rowdiff.Outcome, deployed, tried *rowdiff.Record) error {
		*counts[o]++
		example := *counts[o] <= examplesPerKind
		if deployed == nil && tried == nil || !example && report == nil {
			return nil
		}
		d := res.difference(deployed, tried)
		if example {
			res.Examples = append(res.Examples, d)
		}
		if report == nil {
			return nil
		}
		return report(d)
	}
}

func (res *result) difference(deployed, tried *rowdiff.Record) trial.Difference {
	d, row := trial.Difference{Name: res.Name, Store: res.Store, Kind: trial.Missing}, deployed
	if tried != nil {
		d.Kind, d.New, row = trial.Added, res.codec.value(tried.Value), tried
	}
	if deployed != nil {
		if d.Deployed = res.codec.value(deployed.Value); tried != nil {
			d.Kind = trial.Changed
		}
	}
	d.Key, d.Timestamp = res.windows.show(res.codec, row.Key), row.Timestamp
	return d
}
