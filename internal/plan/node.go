// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

// Kind tells what a node is to the runtime.
type Kind uint8

// The kinds of node.
const (
	Source   Kind = iota // reads a topic: has Input, no parents
	Operator             // has Make
	Sink                 // writes a topic: has Make, no children
)

// TableChanges is the Op of the operator that makes a stream of a table's changes.
const TableChanges = "to-stream"

// A Node is one step of the graph. It is untyped: Input or Make bring the types
// when a task is built, once a task.
type Node struct {
	ID       int      // place in the order of definition, from 0
	Kind     Kind     //
	Op       string   // what it does, as the field says it: "source", "map", "aggregate" ...
	Name     string   // the name its author gave it; "" if it has none
	Site     string   // file:line of the call that made it
	Topic    string   // of a source or a sink; "" of a source with a Pattern
	Pattern  *Pattern // of a source of all topics that match; nil: of Topic
	Internal bool     // Topic is a repartition topic of this application
	Parents  []*Node
	Children []*Node
	Stores   []*Store // those it reads or writes
	Policy   *Policy  // of records that fail here; nil: the application's

	// Topology names the topology of the application that has the step; "": the application itself.
	Topology string
	number   int // as ID, within Topology

	// Reset says where a source begins where nothing is committed. The zero value is the
	// start.
	Reset Reset
	// Partitions is how many partitions the repartition topic of an internal sink has; 0:
	// as many as the topics that it comes from.
	Partitions int32
	// KeySuffix is how many bytes at the end of the keys of a source or a sink say nothing about
	// the partition: those of a window.
	KeySuffix int
	// ZeroKey returns the bytes that stand for a source's key of the zero value, without a window; nil if they are not
	// known.
	ZeroKey func() []byte
	// OwnKey returns a key of a source as the application writes it, or as it is if that is not known. It is not for
	// keys with a schema, which could wait for their registry: see [Node.WrittenKey].
	OwnKey func(key []byte) []byte
	// Partitioner is the one that the program has declared for the topic of a source; "": none.
	Partitioner partitioning.Partitioner
	// Keyless says that the keys of a source or a sink do not matter.
	Keyless bool
	// Windowed says that the keys of a source or a sink have windows, whether or not KeySuffix tells them apart.
	Windowed bool
	// Direct says that the topic of a source only has records wait for a loop: see [Detour]. They come before all else
	// that their source record causes, as they would without it.
	Direct bool
	// Table says that the topic of a source or a sink holds the rows of a table, which must not expire.
	Table bool
	// Rekeyed says that the keys of an operator's input may differ from those that have chosen the partition.
	Rekeyed bool
	// Recoded says that later steps encode the node's keys in another way than the one that has chosen their partition.
	Recoded bool
	// Keys and Values are the encodings of the records of a source or a sink, for who shows them. Not valid: none are
	// known.
	Keys, Values serde.Text
	// KeySchema and ValueSchema link the serdes of a source or a sink to their registry. Nil: they have none.
	KeySchema, ValueSchema schemabinding.Link
	// Strewn says that an operator keeps rows by keys that were changed since the records were
	// last in the partition of their key.
	Strewn bool
	// OwnState says that an operator may keep state or timers outside of stores.
	OwnState bool
	// IgnoresOrder says that the rows of an operator's stores do not depend on the order or the times of its records.
	IgnoresOrder bool
	// Use says what an operator or a sink does with the keys and values of its records.
	Use Use
	// Returns says that the records of a source come back to the partition that has asked for them, whatever their key.
	Returns bool
	// Retracts says that an operator takes values out of aggregates: a record that counts twice leaves them wrong for good.
	Retracts bool
	// Partitioned says that a sink chooses the partitions of its topic, which must exist.
	Partitioned bool
	// ByHome says that a sink puts windows into the partition of their key by the number of
	// partitions at the start, as its encoding does not tell key and window apart.
	ByHome bool

	// Extracts says that a source's Decode gives another time than the record's own,
	// so that the record must be decoded before its place in the order is known.
	Extracts bool
	// DeclaresTime says that the program has said what the event time of a source is, or relies on its timestamps.
	DeclaresTime bool
	// TimeField is equal in sources that take the time of every record from the same field; 0: the source does not.
	TimeField uintptr
	// DelayMs is how far the timestamps of an operator's results may be behind its event time when it sends them. It is
	// positive exactly where results may wait for event time.
	DelayMs int64
	// UsesWatermark says that an operator closes windows or stops waiting by event time. A positive DelayMs implies it.
	UsesWatermark bool
	// ClosedBy is the later operator that sends the windows of this one on when they close; nil: there is none.
	ClosedBy *Node
	// UsesStreamTime says that an operator may go by the stream time of its task.
	UsesStreamTime bool
	// Untimely says that nothing bounds how far the timestamps of an operator's results are from its event time.
	Untimely bool
	// MayRetime says that an operator is not Untimely until it calls [Env.Retime].
	MayRetime bool
	// Expires says that an operator deletes rows by stream time, or by its watermark if that follows the instant.
	Expires bool
	// Shortcut says that an operator is part of a foreign-key join, and idle while the topics of that join are in order.
	Shortcut bool
	// LooksUp is the node whose rows an operator reads; nil: it only has stores of its own.
	LooksUp *Node
	// KeepEarlier adds the step and the store that keep the earlier rows of LooksUp. Build calls it once, if that runs ahead
	// of the operator. Nil: they cannot be kept.
	KeepEarlier func()
	// Stays says that the records of a detour's topic are in the partition of the task that wrote them.
	Stays bool
	// Detour is the way by which the input of an operator can wait for a loop; nil: it has none.
	Detour Detour
	// Lookup describes the table that an operator joins its stream with; nil: it has none.
	Lookup *Lookup
	// GlobalRows is the store of the global table that an operator looks rows up in; nil: it has none.
	GlobalRows *Store
	// SkipInvalid drops records with a negative timestamp; without it they are errors.
	SkipInvalid bool

	// RetryLater changes the step so that it lays failed records aside in a store of that name. Nil: it cannot.
	RetryLater func(store string)

	// Calls describes a concurrent step; nil: its function runs on the goroutine of the task.
	Calls *Calls

	// Global says that a source feeds a global store: each instance reads all partitions
	// of its topic, with the nodes behind it.
	Global bool

	// Input builds a source for one task. outs are its children's entries, in
	// order; each is a func(processor.Record[K, V]) error of the source's types.
	Input func(env Env, outs []any) (Input, error)
	// Make builds any other node for one task and returns its entry: a
	// func(processor.Record[K, V]) error of the types of its input.
	Make func(env Env, outs []any) (any, error)
	// Delete builds a second entry, for tombstones that the node's value type cannot carry. The first node of a table that is
	// made of a stream has one, and the sink of a repartition topic. See [Graph.TombstoneTargets].
	Delete func(env Env, outs []any) any
}

// A Reset is where a topic is read from where nothing is committed, or what is committed
// is not there any more.
type Reset struct {
	From  ResetFrom `json:"from"`
	AgoMs int64     `json:"agoMs,omitempty"` // of ResetAgo
}

// A ResetFrom is a kind of [Reset].
type ResetFrom uint8

// The kinds of reset: auto.offset.reset of Kafka.
const (
	ResetStart ResetFrom = iota
	ResetEnd
	ResetAgo   // records of so long ago (KIP-1106)
	ResetNever // it is an error
)

// A Store is the definition of one named store.
type Store struct {
	Name string
	Site string // file:line of the call that made it
	// Drains says that the store has the only copy of records on their way, and removes them once they are sent on.
	Drains bool
	Rows   Rows
	// PerPartition says that the program does not need all records of a key to reach one task's part of the store.
	PerPartition bool
	// MaxDisorderMs is how far records may be out of order before the store's operator fails; 0: it does not.
	MaxDisorderMs int64
	// Rules are for the description.
	Rules Rules
	// Java is what a take-over from Kafka Streams goes by.
	Java Java
	// Shown is how queries by name show the rows; nil: as they are.
	Shown *Shown
	// Open makes the store of one task over its base.
	Open func(base state.Base, opt state.Options) state.Core
	// Prefetchers returns what takes the keys of one input's next records, if they are not the keys of the store's lookups.
	Prefetchers func(open state.Core) []state.Prefetcher

	topology string // that has added it
	// Past is the store of the earlier values, if this store has the latest values of a versioned store.
	Past *Store
}

// Shown selects the rows of an operator's key-value store that queries show, one for each key of its records.
type Shown struct {
	Prefix       []byte // before the record's key in the keys of these rows
	Keys, Values serde.Text
}

// NoPrefetchers is the Prefetchers of a store that is seldom read by the keys of the records.
func NoPrefetchers(state.Core) []state.Prefetcher { return nil }

// A Buffer is an open store of rows that are held back.
type Buffer interface {
	// Spilled reports whether the order of the rows has outgrown its share of the memory, and is in the store too.
	Spilled() bool
}

// Header is declared in package topic, where programs can look it up.
type Header = topic.Header

// Raw is a record as it was fetched. Key and Value stay valid until it is processed, or for good if [Input.Keeps]
// says so. Headers may be kept, unless the source has [Input.BorrowsHeaders].
type Raw struct {
	Key, Value []byte // nil is a null
	Headers    []Header
	Timestamp  int64 // ms since the Unix epoch
	Offset     int64
	Epoch      int32 // leader epoch of its batch, -1 if unknown
}

// An Input takes fetched records into the graph of a task, in two steps: what can
// go wrong with the bytes is known before time moves.
type Input struct {
	// Decode reads a record and tells its time: the record's own, or what the
	// source's extractor makes of it. before is the time of the records before it in its
	// partition. The record belongs to the caller.
	Decode func(r *Raw, before PartitionTime) (timestamp int64, err error)
	// Run passes on what Decode has read last.
	Run func() error
	// Take, if there is one, is both in one call: it reads a record whose time is its own
	// and not negative, moves the two times up to that, and passes it on. taken is false
	// for a record that it leaves to Decode and Run, nothing done. What went wrong before
	// time moved is a [*DecodeError].
	Take Take
	// BorrowsHeaders says that nothing points to a record's headers once it is processed.
	BorrowsHeaders bool
	// Keeps reports whether something that was decoded may point into a record's key or value. Nil: it may.
	Keeps func() bool
}

// A PartitionTime is how far a partition is in time. Each part is negative if it is not known.
type PartitionTime struct {
	Event int64 // the highest event time so far
	Stamp int64 // the timestamp of the last record that had it, if event time comes from a field
}

// Date returns the event time of a record that lacks the field for it, such as a tombstone. Its own timestamp may be the
// day on which a history was loaded, and would hold up all records behind it. So only the distance between timestamps counts.
func (p PartitionTime) Date(r *Raw) int64 {
	if p.Event < 0 || p.Stamp < 0 {
		return max(p.Event, 0)
	}
	return p.Event + max(0, r.Timestamp-max(p.Stamp, p.Event))
}

// A Take is the type of [Input.Take].
type Take = func(r *Raw, partitionTime, streamTime *int64) (taken bool, err error)

// Timeless is the time of a record that its source skips without knowing its time. It is no failure and no drop.
const Timeless = -2

// A DecodeError says that the bytes of a record are not what they must be.
type DecodeError struct{ Err error }

func (e *DecodeError) Error() string { return e.Err.Error() }

// Unwrap gives the cause.
func (e *DecodeError) Unwrap() error { return e.Err }

// Output appends one record to a sink's topic. Nil key or value is a null. It
// copies key, value and headers before it returns, and does not change them.
type Output func(key, value []byte, timestamp int64, headers []Header) error

// AddPast adds the store of the earlier values of a versioned store, whose latest values are in another one.
func (g *Graph) AddPast(latest *Store, past state.Past) *Store {
	if past.History() < time.Millisecond {
		g.Fail(Site(), "store %q: a history of %s is less than a millisecond", latest.Name, past.History())
	}
	latest.Java = Java{} // Kafka Streams has all versions in one changelog
	latest.Past = g.AddStore(&Store{Name: past.Name(), Site: Site(), Rows: latest.Rows, Open: past.Open, Prefetchers: NoPrefetchers})
	return latest.Past
}
