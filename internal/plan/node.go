// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/topic"
)

// A Kind is the role of a node in the graph.
type Kind uint8

// The kinds of node.
const (
	Source   Kind = iota // reads a topic: has Input, no parents
	Operator             // has Make
	Sink                 // writes a topic: has Make, no children
)

// TableChanges is the Op of the operator that turns a table into a stream of its changes.
const TableChanges = "to-stream"

// A Node is a source, an operator or a sink of the graph. It is untyped: Input or Make supply the typed code, once for
// each task.
type Node struct {
	ID       int // position in the order of definition, from 0
	Kind     Kind
	Op       string   // the operation: "source", "map", "aggregate" ...
	Name     string   // the name that the user gave it; "" if it has none
	Site     string   // file:line of the call that created it
	Topic    string   // of a source or a sink; "" for a source with a Pattern
	Pattern  *Pattern // set for a source that reads all matching topics
	Internal bool     // Topic is a repartition topic of this application
	Parents  []*Node
	Children []*Node
	Stores   []*Store // the stores that it reads or writes
	Policy   *Policy  // for records that fail here; nil: the application's default

	// Topology is the name of the topology that contains the node; "": the application itself.
	Topology string
	number   int // like ID, but counted within Topology

	// Reset is where a source starts if no offset is committed. The zero value is the start of the topic.
	Reset Reset
	// Partitions is the partition count of an internal sink's repartition topic; 0: the count of the upstream topics.
	Partitions int32
	// KeySuffix is the number of bytes at the end of a source's or sink's keys that encode a window, and are not hashed
	// for partitioning.
	KeySuffix int
	// ZeroKey returns the encoding of the zero value of a source's key type, without a window; nil if it is not known.
	ZeroKey func() []byte
	// OwnKey re-encodes a source's key as the application would write it, or returns it unchanged if that encoding is
	// not known. Do not use it for keys with a schema, because it could block on the registry; use [Node.WrittenKey].
	OwnKey func(key []byte) []byte
	// Partitioner is the partitioner that the program has declared for a source's topic; "": none.
	Partitioner partitioning.Partitioner
	// Keyless is true if the keys of a source or a sink do not matter.
	Keyless bool
	// Windowed is true if the keys of a source or a sink contain windows, whether or not KeySuffix can separate them.
	Windowed bool
	// Direct is true if a source's topic exists only to make records wait for a cycle in the topology; see [Detour]. In
	// event-time order, its records come before all other results of the same input record, as without the topic.
	Direct bool
	// Table is true if the topic of a source or a sink holds the rows of a table, which must not expire.
	Table bool
	// Updates is true if a sink writes the changes of a table. Unlike Table, it also holds for a table without keys.
	Updates bool
	// Rekeyed is true if the keys of an operator's input may differ from the keys by which it was partitioned.
	Rekeyed bool
	// Recoded is true if downstream operators encode the node's keys differently from the encoding by which they were
	// partitioned.
	Recoded bool
	// Keys and Values are the encodings of a source's or sink's records, for display. They are invalid if not known.
	Keys, Values serdecore.Text
	// KeyType is the type of the keys that a source or an operator emits; nil if it is not known.
	KeyType reflect.Type
	// About is set if a node emits the messages of a foreign-key join. For the key and the value of a message, it
	// returns the key that a trace shows, and another key that the message concerns, or nil. All four are pointers.
	About func(key, value any) (shown, other any)
	// KeySchema and ValueSchema link the serdes of a source or a sink to their registry. Nil: they have none.
	KeySchema, ValueSchema schemabinding.Link
	// Strewn is true if an operator keeps rows under keys that have changed since the records were last partitioned.
	// The rows of one key may then be spread over several partitions.
	Strewn bool
	// SideEffects is true if an operator exists to act on the outside world, which sees a record before its commit.
	SideEffects bool
	// OwnState is true if an operator may keep state or timers outside of stores.
	OwnState bool
	// IgnoresOrder is true if the rows in an operator's stores do not depend on the order or the times of its records.
	IgnoresOrder bool
	// Use declares what an operator or a sink does with the keys and values of its records.
	Use Use
	// Returns is true if a source's records are responses, which go to the partition that requested them regardless of
	// their key.
	Returns bool
	// Retracts is true if an operator subtracts values from aggregates. A record that is processed twice then leaves
	// them permanently wrong.
	Retracts bool
	// Partitioned is true if a sink chooses the partitions itself. Its topic must exist.
	Partitioned bool
	// ByHome is true if a sink partitions windowed keys by the key alone, using the partition count as of the
	// application's start. That is needed if the encoding does not separate key and window.
	ByHome bool

	// Extracts is true if a source's Decode returns another time than the record's timestamp. A record must then be
	// decoded before its position in event-time order is known.
	Extracts bool
	// DeclaresTime is true if the program has declared the event time of a source, or relies on its timestamps.
	DeclaresTime bool
	// TimeField identifies the field from which a source takes the time of every record, so that two sources can be
	// compared; 0: there is no such field.
	TimeField uintptr
	// DelayMs is how far the timestamps of an operator's results may trail its event time when it emits them. It is
	// positive if and only if results may wait for event time.
	DelayMs int64
	// UsesWatermark is true if an operator closes windows or stops waiting by event time. A positive DelayMs implies
	// it.
	UsesWatermark bool
	// NextClose returns the first watermark after the given one at which one of an operator's windows may close. It is
	// nil if that is not known, or if the operator may act on a record in another way than by updating its windows.
	NextClose func(watermark int64) int64
	// Partials is set for an aggregation that can merge partial aggregates. They are addressed to it by Stores[0].Name.
	Partials *Partials
	// ClosedBy is the downstream operator that emits this operator's windows when they close; nil: there is none.
	ClosedBy *Node
	// UsesStreamTime is true if an operator may read the stream time of its task.
	UsesStreamTime bool
	// Untimely is true if the timestamps of an operator's results may be arbitrarily far from its event time.
	Untimely bool
	// MayRetime is true if an operator becomes Untimely only once it calls [Env.Retime].
	MayRetime bool
	// Expires is true if an operator deletes rows by stream time, or by its watermark if [TimeRule.Follows] is set.
	Expires bool
	// Sessions is true if an operator's windows have no maximum length, so that it must apply [Env.WholeFrom] itself.
	Sessions bool
	// Shortcut is true for the operators of a foreign-key join that emit nothing if the join's topics are ordered.
	Shortcut bool
	// LooksUp is the node whose rows an operator reads; nil: it uses only its own stores.
	LooksUp *Node
	// KeepEarlier adds an operator and a store that keep earlier versions of the rows of LooksUp. Build calls it once
	// if LooksUp has a higher stage (see [Sub.StageOf]) than this operator. Nil: earlier versions cannot be kept.
	KeepEarlier func()
	// Stays is true if the records of a [Detour] topic stay in the partition of the task that wrote them.
	Stays bool
	// Detour lets an operator's input wait for a loop; nil: the operator does not support that.
	Detour Detour
	// Lookup describes the table that an operator joins its stream with; nil: it has none.
	Lookup *Lookup
	// GlobalRows lists the stores of the global tables in which an operator looks up rows.
	GlobalRows []*Store
	// SkipInvalid drops records with a negative timestamp; without it they are errors.
	SkipInvalid bool

	// RetryLater makes the operator keep failed records in the named store for delayed retries. Nil: it does not
	// support that.
	RetryLater func(store string)

	// Calls describes a concurrent operator; nil: its function runs on the task's goroutine.
	Calls *Calls

	// Global is true if a source feeds a global store. Every instance then reads all partitions of its topic, and runs
	// the downstream nodes.
	Global bool
	// Log is true if a global source needs all records of its topic, in one order. The topic has one partition, and
	// neither retention nor compaction. The application creates it if it is missing.
	Log bool

	// Trial is set while the node runs in a trial: see [Graph.BeginTrial].
	Trial *Trial

	// EventTimes returns a function that finds the event times of a source's records outside of a task.
	EventTimes func() EventTime
	// Input builds a source for one task. outs are the entries of its children, in order.
	Input func(env Env, outs []any) (Input, error)
	// Make builds any other node for one task, and returns its entry: the function that takes its records. The DSL
	// chooses the type of that function.
	Make func(env Env, outs []any) (any, error)
	// Delete builds a second entry, for tombstones that the node's value type cannot represent. It is set on the first
	// node of a table that is built from a stream, and on the sink of a repartition topic. See
	// [Graph.TombstoneTargets].
	Delete func(env Env, outs []any) any
}

// A Reset defines where reading starts if no offset is committed, or if the committed offset is out of range.
type Reset struct {
	From  ResetFrom `json:"from"`
	AgoMs int64     `json:"agoMs,omitempty"` // for ResetAgo
}

// A ResetFrom is a kind of [Reset].
type ResetFrom uint8

// The kinds of reset, which correspond to Kafka's auto.offset.reset.
const (
	ResetStart ResetFrom = iota
	ResetEnd
	ResetAgo   // start AgoMs in the past (KIP-1106)
	ResetNever // fail with an error
)

// A Store is the definition of one named store.
type Store struct {
	Name string
	Site string // file:line of the call that created it
	// Global is true if the store holds the rows of a global table.
	Global bool
	// Drains is true if the store buffers the only copy of records in flight, and removes them once they are emitted.
	Drains bool
	Rows   Rows
	// PerPartition is true if the program does not need all records of a key to reach the same partition of the store.
	PerPartition bool
	// MaxDisorderMs is how far records may be out of order before the store's operator fails; 0: no limit.
	MaxDisorderMs int64
	// ReachMs is how long before the timestamp of a result the records that the store contributes to it may lie,
	// including the grace period; 0: there is no limit.
	ReachMs int64
	// Rules are the settings of the store, such as its windows, that the topology description lists.
	Rules Rules
	// Java is used when state is taken over from Kafka Streams.
	Java Java
	// Shown defines how queries by store name present the rows; nil: as they are stored.
	Shown *Shown
	// Open creates the store of one task on top of its backing store.
	Open func(base statestore.BackingStore, opt statestore.Options) statestore.Core
	// Prefetchers returns objects that load rows ahead of time, given the keys of upcoming records. It is set if the
	// store is not read by exactly those keys.
	Prefetchers func(open statestore.Core) []statestore.Prefetcher

	topology string // the topology that added the store
	// Past is the store of the earlier values, if this store has the latest values of a versioned store.
	Past *Store
}

// Shown selects the rows of an operator's key-value store that queries return: one row for each record key.
type Shown struct {
	Prefix       []byte // precedes the record's key in the keys of these rows
	Keys, Values serdecore.Text
}

// NoPrefetchers is the [Store.Prefetchers] of a store that is rarely read by record key.
func NoPrefetchers(statestore.Core) []statestore.Prefetcher { return nil }

// A Buffer is an open store in which an operator holds rows back.
type Buffer interface {
	// Spilled reports whether the index that orders the rows has outgrown its memory budget, and is kept in the store
	// too.
	Spilled() bool
}

// Header is declared in package topic, where programs can look it up.
type Header = topic.Header

// Raw is a fetched record. Key and Value stay valid until the record is processed, or indefinitely if [Input.Keeps]
// returns true. Headers may be retained, unless the source sets [Input.BorrowsHeaders].
type Raw struct {
	Key, Value []byte // nil is a null
	Headers    []Header
	Timestamp  int64 // ms since the Unix epoch
	Offset     int64
	Epoch      int32 // leader epoch of its batch, -1 if unknown
}

// An Input feeds fetched records into the graph of a task. Decoding and processing are separate calls, so that a
// decoding error is detected before time advances.
type Input struct {
	// Decode decodes a record and returns its event time: its timestamp, or the result of the source's extractor.
	// The second argument is the time that the partition had reached before. The caller keeps ownership of r.
	Decode func(r *Raw, before PartitionTime) (timestamp int64, err error)
	// Run sends the record that was decoded last downstream.
	Run func() error
	// Take is an optional fast path that combines Decode and Run. It decodes a record whose event time is its own
	// non-negative timestamp, advances the partition time and the stream time to it, and sends the record downstream.
	// For any other record it does nothing and returns taken = false. An error that occurs before time advances is a
	// [*DecodeError].
	Take Take
	// BorrowsHeaders is true if nothing references a record's headers once the record is processed.
	BorrowsHeaders bool
	// Keeps reports whether a decoded object may still point into a record's key or value. Nil means true.
	Keeps func() bool
}

// An EventTime is like [Input.Decode], for a caller that only wants the time. One goroutine at a time may call it.
type EventTime = func(r *Raw, before PartitionTime) (timestamp int64, err error)

// A PartitionTime is the time that a partition has reached. A field is negative if it is not known.
type PartitionTime struct {
	Event int64 // the highest event time so far
	Stamp int64 // the timestamp of the last record with that event time, if event time comes from a field
}

// Date returns the event time of a record that lacks the time field, such as a tombstone. The record's own timestamp is
// unsuitable: during a backfill it is the time of loading, far ahead of event time, and would block all later records.
// Date therefore starts from p.Event, and adds at most the distance from p.Stamp to the timestamp.
func (p PartitionTime) Date(r *Raw) int64 {
	if p.Event < 0 || p.Stamp < 0 {
		return max(p.Event, 0)
	}
	return p.Event + max(0, r.Timestamp-max(p.Stamp, p.Event))
}

// A Take is the type of [Input.Take].
type Take = func(r *Raw, partitionTime, streamTime *int64) (taken bool, err error)

// Timeless is returned as the time of a record that its source skips without determining its time. The record counts as
// neither failed nor dropped.
const Timeless = -2

// A DecodeError means that the bytes of a record cannot be decoded.
type DecodeError struct{ Err error }

func (e *DecodeError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *DecodeError) Unwrap() error { return e.Err }

// Output appends one record to a sink's topic. Nil key or value is a null. It
// copies key, value and headers before it returns, and does not change them.
type Output func(key, value []byte, timestamp int64, headers []Header) error

// AddPast adds the store for the earlier values of a versioned store. latest is the store for its current values.
func (g *Graph) AddPast(latest *Store, past statestore.Past) *Store {
	if past.History() < time.Millisecond {
		g.Fail(Site(), "store %q: a history of %s is less than a millisecond", latest.Name, past.History())
	}
	latest.Java = Java{} // Kafka Streams has all versions in one changelog
	latest.Past = g.AddStore(&Store{Name: past.Name(), Site: Site(), Rows: latest.Rows, Open: past.Open, Prefetchers: NoPrefetchers})
	return latest.Past
}
