// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// A SourceOption is an option of [From], [FromAll] and [FromPattern] that is assignable to every [SourceOptionFor].
type SourceOption = func(*sourceOptions)

// A SourceOptionFor is an option of a source with keys of type K and values of type V. Pass any [SourceOption], or
// [TimeBy]. If TimeBy has other types than the source, the call does not compile.
type SourceOptionFor[K, V any] func(*sourceOptions)

func gatherSource[O ~SourceOption](options []O) *sourceOptions {
	o := new(sourceOptions)
	for _, option := range options {
		option(o)
	}
	return o
}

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
	time       func(r flow.Record, partitionTime int64) int64 // nil if the program's function is nil
}

// An only is the function of Only.
type only struct {
	given any
	keep  flow.Wanted // nil if the program's function is nil
}

// TimeBy sets a timestamp extractor. f returns the event time of a record in ms since the Unix epoch, or a negative
// number to drop and count the record. r has the record's own timestamp. partitionTime is the highest event time of the
// earlier records in its partition, or -1 if there are none. Default: the event time that the topic declares, or else
// the record's timestamp.
//
// TimeBy overrides [topic.Topic.Time], which is simpler if the time is in the value. See that method for the event time
// of a null that V cannot represent.
func TimeBy[K, V any](f func(r processor.Record[K, V], partitionTime int64) int64) SourceOptionFor[K, V] {
	by := &timeBy{given: f, key: reflect.TypeFor[K](), value: reflect.TypeFor[V]()}
	if f != nil {
		by.time = func(r flow.Record, partitionTime int64) int64 { return f(flow.Typed[K, V](r), partitionTime) }
	}
	return func(o *sourceOptions) { o.time = by }
}

// Only filters records at the source, by key and headers. It forwards the records for which keep returns true, and does
// not decode the values of the others. That saves most of the work if few records are wanted, and lets a source read
// one type of event from a topic that has several. With several Only options, a record must pass all of them.
// Default: all records are read.
//
// K must be the source's key type. The compiler cannot check that, because keep does not determine the value type, so
// another type is an error of the topology.
//
// As with [KStream.Filter], skipped records are not counted as dropped, and close no window. They advance the task's
// stream time, unless event time comes from a field of the value, which is not decoded.
func Only[K any](keep func(key K, headers processor.Headers) bool) SourceOption {
	one := only{given: keep}
	if keep != nil {
		one.keep = func(key any, headers processor.Headers) bool { return keep(*key.(*K), headers) }
	}
	return func(o *sourceOptions) { o.only = append(o.only, one) }
}

// SkipInvalidTime drops and counts records with a negative timestamp. Default: such a record is a failure.
func SkipInvalidTime() SourceOption {
	return func(o *sourceOptions) { o.skipInvalid = true }
}

// PartitionedBy declares the partitioner that the topic's producers use. If records reach a store with their keys
// unchanged, the application checks that each is in the partition of its key. For a partitioner of your own, pass
// [topic.Custom], which turns the check off. Default: the partitioner is inferred from the records.
func PartitionedBy(p topic.Partitioner) SourceOption {
	return func(o *sourceOptions) { o.partitioner = p }
}

// Earliest starts a partition without a committed offset at its beginning. This is the default.
func Earliest() SourceOption { return reset(plan.Reset{From: plan.ResetStart}) }

// Latest starts a partition without a committed offset at its end, so the source reads only the records that are
// written after the task first starts. Default: [Earliest].
func Latest() SourceOption { return reset(plan.Reset{From: plan.ResetEnd}) }

// Since starts a partition without a committed offset at the first record whose timestamp is at most d before the
// wall-clock time of the task's start (KIP-1106). Default: [Earliest].
func Since(d time.Duration) SourceOption {
	return reset(plan.Reset{From: plan.ResetAgo, AgoMs: d.Milliseconds()})
}

// CommittedOnly requires a committed offset. If a partition has none, or if the topic has deleted or lost the next
// records, the application fails with [processor.ErrNotCommitted]. Default: [Earliest].
func CommittedOnly() SourceOption { return reset(plan.Reset{From: plan.ResetNever}) }

func reset(r plan.Reset) SourceOption {
	return func(o *sourceOptions) { o.reset = r }
}

// From reads a topic as a stream. The topic must exist when the application starts. Each partition is read in order
// from its committed offset, or from its beginning if there is none: see [Latest], [Since] and [CommittedOnly].
//
// The source's error policy handles a record with a null that K or V cannot represent. If every operator that would
// receive the record drops such nulls anyway, it is dropped and counted instead. For records without keys use
// [topic.Unkeyed].
func From[K, V any](t *processor.Topology, in topic.Topic[K, V], options ...SourceOptionFor[K, V]) *KStream[K, V] {
	flow.CheckTopic(t, topicdef.Erase(in))
	return streamAt[K, V](from(t, topicdef.Erase(in), flow.TypesOf[K, V](), fmt.Sprintf("topic %q", in.Name()), gatherSource(options)))
}

// from adds a source. what names its topic or pattern in messages.
func from(t *processor.Topology, in *topicdef.Untyped, types flow.Types, what string, o *sourceOptions) flow.Stream {
	reading := flow.ReadingOf(in, types)
	switch {
	case o.time == nil:
	case o.time.key == types.Key.Reflect() && o.time.value == types.Value.Reflect():
		reading.Time.By = o.time.time
	default:
		plan.GraphOf(t).Fail(plan.Site(), "%s: TimeBy was given a %T, but the source has other key or value types", what, o.time.given)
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

// wantedByAll combines the functions of a source's [Only] options. It returns nil if there are none.
func wantedByAll(t *processor.Topology, what string, key *statestore.Type, options []only) (all flow.Wanted) {
	for _, f := range options {
		switch before, keep := all, f.keep; {
		case !takes(reflect.TypeOf(f.given), key):
			plan.GraphOf(t).Fail(plan.Site(), "%s: Only was given a %T, but the source's keys are of another type", what, f.given)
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

// FromPattern reads all topics whose names match a pattern as one stream. There may be no such topic when the
// application starts. Topics that are created later are found within Config.TopicsInterval, and running tasks add their
// partitions. When a matching topic is deleted, the application continues with the others.
//
// Otherwise it works like [FromAll]. The options apply to each topic. With [Latest], a new topic starts at its end as
// of the moment it is found. With [CommittedOnly], a topic without a committed offset stops the application.
//
// Topics that start with two underscores and the application's internal topics never match. A topic can have only one
// source: a pattern that matches the topic of another source is a topology error, and the application fails if a new
// topic matches two patterns. If the records reach a store, all matching topics must have the same number of
// partitions.
//
// The pattern is part of the name of the tasks' directories, so if it changes, stores are restored from their
// changelogs. Several streams with the same pattern read the same topics.
func FromPattern[K, V any](t *processor.Topology, in topic.Pattern[K, V], options ...SourceOptionFor[K, V]) *KStream[K, V] {
	if err := in.Err(); err != nil {
		plan.GraphOf(t).Fail(plan.Site(), "%w (defined at %s)", err, topicdef.Erase(in.Topic("")).Site())
	}
	s := streamAt[K, V](from(t, topicdef.Erase(in.Topic("")), flow.TypesOf[K, V](), fmt.Sprintf("pattern %q", in), gatherSource(options)))
	s.end().Node.Pattern = &plan.Pattern{Expr: in.String(), Matches: in.Matches}
	return s
}

// FromAll reads several topics as one stream, in timestamp order as far as Config.MaxTaskIdle allows. All topics must
// have the same key serde. Partitions with the same number go to the same task, and the topics may have different
// numbers of partitions. The options apply to each topic.
func FromAll[K, V any](t *processor.Topology, topics []topic.Topic[K, V], options ...SourceOptionFor[K, V]) *KStream[K, V] {
	if len(topics) == 0 {
		plan.GraphOf(t).Fail(plan.Site(), "FromAll needs a topic")
		return streamAt[K, V](flow.Stream{T: t, Types: flow.TypesOf[K, V](), Node: plan.GraphOf(t).Add(&plan.Node{Kind: plan.Source, Op: "source", Site: plan.Site()})})
	}
	var streams []*KStream[K, V]
	for i, in := range topics {
		if name := in.KeySerde().Name; name != topics[0].KeySerde().Name {
			plan.GraphOf(t).Fail(plan.Site(), "topics %q and %q are read by one FromAll, but their keys are encoded as %s and %s",
				topics[0].Name(), in.Name(), topics[0].KeySerde().Name, name)
		}
		if slices.ContainsFunc(topics[:i], func(other topic.Topic[K, V]) bool { return other.Name() == in.Name() }) {
			plan.GraphOf(t).Fail(plan.Site(), "topic %q is listed twice in FromAll", in.Name())
		}
		streams = append(streams, From(t, in, options...))
	}
	return streams[0].Merge(streams[1:]...)
}
