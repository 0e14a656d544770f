// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// A SourceOption is an option of [From], [FromAll] and [FromPattern].
type SourceOption interface{ applySource(*sourceOptions) }

type sourceOptions struct {
	time        *timeBy
	only        []only
	skipInvalid bool
	reset       plan.Reset
	partitioner topic.Partitioner
}

// A timeBy is the function of TimeBy.
type timeBy struct {
	given      any
	key, value reflect.Type
	time       func(r flow.Record, partitionTime int64) int64 // nil if given is
}

// An only is the function of Only.
type only struct {
	given any
	keep  flow.Wanted // nil if given is
}

type sourceOption func(*sourceOptions)

func (f sourceOption) applySource(o *sourceOptions) { f(o) }

// TimeBy takes the event time of a source's records from what f answers, in ms since
// the Unix epoch; a record for which it is negative is dropped and counted. The record
// comes with its own timestamp; partitionTime is the highest time of the records before
// it in its partition, -1 if there are none. K and V must be the source's types.
//
// It overrides [topic.Topic.Time], which is the simpler way where the time is in the value. A null that V cannot carry is
// dated as described there.
func TimeBy[K, V any](f func(r processor.Record[K, V], partitionTime int64) int64) SourceOption {
	by := &timeBy{given: f, key: reflect.TypeFor[K](), value: reflect.TypeFor[V]()}
	if f != nil {
		by.time = func(r flow.Record, partitionTime int64) int64 { return f(flow.Typed[K, V](r), partitionTime) }
	}
	return sourceOption(func(o *sourceOptions) { o.time = by })
}

// Only passes on the records for which keep answers true, and does not decode the values of the others. That saves
// most of the work where few records are wanted, and lets a source read one kind of event from a topic that has several.
// K must be the source's key type.
//
// Like a [KStream.Filter], it counts no drop, and the records that it leaves out move the task's stream time but close no
// window. If event time comes from a field they move no time, since theirs is unknown.
// Several Only of one source must all hold.
func Only[K any](keep func(key K, headers processor.Headers) bool) SourceOption {
	one := only{given: keep}
	if keep != nil {
		one.keep = func(key any, headers processor.Headers) bool { return keep(*key.(*K), headers) }
	}
	return sourceOption(func(o *sourceOptions) { o.only = append(o.only, one) })
}

// SkipInvalidTime drops and counts records with a negative timestamp. Without it they
// are failures.
func SkipInvalidTime() SourceOption {
	return sourceOption(func(o *sourceOptions) { o.skipInvalid = true })
}

// PartitionedBy declares how the producers of the topic choose the partition of a key. Where the records reach a store with
// their keys unchanged, the application checks that each is in the partition of its key, and infers the partitioner if none is
// declared. A topic with a partitioner of your own needs [topic.Custom], which turns the check off.
func PartitionedBy(p topic.Partitioner) SourceOption {
	return sourceOption(func(o *sourceOptions) { o.partitioner = p })
}

// Earliest begins a source at its topic's start where nothing is committed: the default.
func Earliest() SourceOption { return reset(plan.Reset{From: plan.ResetStart}) }

// Latest begins a source at its topic's end where nothing is committed: with what is
// written after the task's first start.
func Latest() SourceOption { return reset(plan.Reset{From: plan.ResetEnd}) }

// Since begins a source with the records of the last d, by their timestamps and the time
// of day at the task's start, where nothing is committed (KIP-1106).
func Since(d time.Duration) SourceOption {
	return reset(plan.Reset{From: plan.ResetAgo, AgoMs: d.Milliseconds()})
}

// CommittedOnly has a source begin where its group has committed; where nothing is
// committed, or the topic has deleted or lost what comes next, the application fails
// ([processor.ErrNotCommitted]).
func CommittedOnly() SourceOption { return reset(plan.Reset{From: plan.ResetNever}) }

func reset(r plan.Reset) SourceOption {
	return sourceOption(func(o *sourceOptions) { o.reset = r })
}

// From begins a stream with the records of a topic, which must exist when the
// application starts. In the order of a partition, from the committed offset,
// or where there is none from the topic's start: see [Latest], [Since] and
// [CommittedOnly].
//
// A record with a null that K or V cannot carry meets the source's error policy, unless every
// operator that would get it drops it. For records without keys use [topic.Unkeyed].
func From[K, V any](t *processor.Topology, in topic.Topic[K, V], options ...SourceOption) *KStream[K, V] {
	flow.CheckTopic(t, topic.Erase(in))
	return streamAt[K, V](from(t, topic.Erase(in), flow.TypesOf[K, V](), fmt.Sprintf("topic %q", in.Name()), options))
}

// from adds a source; what is its topic or pattern in messages.
func from(t *processor.Topology, in *topic.Untyped, types flow.Types, what string, options []SourceOption) flow.Stream {
	var o sourceOptions
	for _, option := range options {
		option.applySource(&o)
	}
	reading := flow.ReadingOf(in, types)
	switch {
	case o.time == nil:
	case o.time.key == types.Key.Reflect() && o.time.value == types.Value.Reflect():
		reading.Time.By = o.time.time
	default:
		plan.GraphOf(t).Fail(plan.Site(), "%s: TimeBy was given a %T, the records are of other types", what, o.time.given)
	}
	if o.reset.AgoMs < 0 {
		plan.GraphOf(t).Fail(plan.Site(), "%s: Since was given a negative time", what)
	}
	reading.Wanted = wantedByAll(t, what, types.Key, o.only)
	s := flow.Source(t, reading)
	s.Node.SkipInvalid, s.Node.Reset = o.skipInvalid, o.reset
	flow.DeclarePartitioner(plan.GraphOf(t), s.Node, o.partitioner)
	return s
}

// wantedByAll joins the functions of a source's [Only]. It returns nil if there is none.
func wantedByAll(t *processor.Topology, what string, key *state.Type, options []only) (all flow.Wanted) {
	for _, f := range options {
		switch before, keep := all, f.keep; {
		case !takes(reflect.TypeOf(f.given), key):
			plan.GraphOf(t).Fail(plan.Site(), "%s: Only was given a %T, the keys are of another type", what, f.given)
		case keep == nil:
			plan.GraphOf(t).Fail(plan.Site(), "%s: Only was given no function", what)
		case before == nil:
			all = keep
		default:
			all = func(key any, headers processor.Headers) bool { return before(key, headers) && keep(key, headers) }
		}
	}
	return all
}

// FromPattern begins one stream with the records of all topics whose names match: those
// that there are when the application starts, which may be none, and those that are
// created while it runs, found within Config.TopicsInterval. Tasks that run go on with
// the new topic's partitions beside their own. In all else it is [FromAll]: keys are
// encoded alike, and records of one number of partition come to one task, in the order
// of their timestamps as far as Config.MaxTaskIdle allows. The options are for each of
// the topics; with [Latest] a new topic begins at its end as of when it is found, and with
// [CommittedOnly] one without a committed offset ends the application.
//
// Topics that begin with two underscores and the application's internal ones never
// match. A topic has one source: a topology whose pattern matches the topic of another
// source is refused, and an application whose patterns are found to match one topic
// fails. Where the records of a key must meet, in a store, all matching topics must
// have as many partitions as each other. A matching topic that is deleted is read no
// more, and the rest goes on.
//
// The pattern is part of the name of the tasks' folders: where it changes, stores are
// restored from their changelogs. Several streams of one pattern read the same topics.
func FromPattern[K, V any](t *processor.Topology, in topic.Pattern[K, V], options ...SourceOption) *KStream[K, V] {
	if err := in.Err(); err != nil {
		plan.GraphOf(t).Fail(plan.Site(), "%w (defined at %s)", err, in.Site())
	}
	s := streamAt[K, V](from(t, topic.Erase(in.Topic("")), flow.TypesOf[K, V](), fmt.Sprintf("pattern %q", in), options))
	s.end().Node.Pattern = &plan.Pattern{Expr: in.String(), Matches: in.Matches}
	return s
}

// FromAll begins one stream with the records of several topics, in the order of their
// timestamps as far as Config.MaxTaskIdle allows. Keys must be encoded alike in all, so
// that those which are equal meet; records of one number of partition come to one task.
// A topic with fewer partitions than another is no error. The options are for each of the
// topics.
func FromAll[K, V any](t *processor.Topology, topics []topic.Topic[K, V], options ...SourceOption) *KStream[K, V] {
	if len(topics) == 0 {
		plan.GraphOf(t).Fail(plan.Site(), "FromAll needs a topic")
		return streamAt[K, V](flow.Stream{T: t, Types: flow.TypesOf[K, V](), Node: plan.GraphOf(t).Add(&plan.Node{Kind: plan.Source, Op: "source", Site: plan.Site()})})
	}
	var streams []*KStream[K, V]
	for i, in := range topics {
		if name := in.KeySerde().Name; name != topics[0].KeySerde().Name {
			plan.GraphOf(t).Fail(plan.Site(), "topics %q and %q are one source, and their keys are encoded as %s and %s",
				topics[0].Name(), in.Name(), topics[0].KeySerde().Name, name)
		}
		if slices.ContainsFunc(topics[:i], func(other topic.Topic[K, V]) bool { return other.Name() == in.Name() }) {
			plan.GraphOf(t).Fail(plan.Site(), "topic %q is in one source twice", in.Name())
		}
		streams = append(streams, From(t, in, options...))
	}
	return streams[0].Merge(streams[1:]...)
}
