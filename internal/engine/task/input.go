// SPDX-License-Identifier: Apache-2.0

package task

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
)

// An input is one topic partition that a task reads. It holds the fetched records that are not processed yet, and the
// position in the log. Its records go to its sources, the operators that decode them.
//
// The package comment explains the terms stage, level, instant, chunk and ordered input.
type input struct {
	topic       string
	partition   int32
	shownTopic  string   // the topic that operators see; for a backlog, the original topic
	backlog     bool     // see backlog.go
	exhausted   bool     // the input is a backlog that has been read to its end
	sources     []source // in graph order; each receives every record
	extracts    bool     // the time of a record is known only when it is decoded
	first       int32    // ID of the first source
	order       plan.Precedence
	place       int32         // see [plan.Sub.PlaceOf]
	ordered     *orderedInput // nil: records are processed in offset order
	ownerOrders bool          // the plan orders this topic, and the owner sets the instant of each record
	internal    bool          // it is a repartition topic
	stamped     bool          // its records may carry an [order.Stamp]
	stage       *stage
	watermark   plan.Watermark // of its sources
	seen        int64          // see [Inputs.Seen]
	drained     int64          // see [Task.Drained]
	announced   int64          // the time of the next record, as committed for other tasks to read
	timers      []*timer       // of the operators downstream of the sources
	awaitsCalls bool           // a record waits for all earlier calls, because they may set timers
	end         inputEnd
	outlierCheck
	fastPath plan.Take     // of the only source; nil if there are several sources, or it has no fast path
	clocks   []*plan.Clock // of the operators downstream of the sources, at level 0
	later    []*plan.Clock // the same at higher levels

	early    []*chunkedOp // operators that may emit chunks of due results before a record is processed
	chunksAt int64        // a record with this time or later waits for those chunks
	endTrace func(error)  // ends the trace of the waiting record; may be nil

	prefetchState

	borrowsHeaders bool // see headers.go

	readChain *readChain // nil: no interceptor reads
	fetched   []plan.Raw // buf before the interceptors, if there are any

	buf     []plan.Raw
	done    int   // number of processed records in buf
	decoded bool  // the first source has decoded buf[done], and head is its time
	head    int64 // time of buf[done], if decoded
	at      int64 // time by which buf[done] is merged, once it is peeked at
	time    int64 // partition time: the highest time of the processed records, or -1
	stamp   int64 // see [plan.PartitionTime]
	clock   *streamClock
	moves   *int64   // the stream time that this input advances: see [plan.Sub.MovesStreamTime]
	stream  *int64   // the stream time that the current record advances
	next    Position // Offset -1: nothing was read yet

	wait
}

// A source is an operator that decodes the records of an input, and passes them on.
type source struct {
	node *plan.Node
	in   plan.Input
}

func (in *input) partitionTime() plan.PartitionTime {
	return plan.PartitionTime{Event: in.time, Stamp: in.stamp}
}

// current describes a record of the input for the operators. A backlog's offsets are not comparable with the offsets
// of the original topic.
func (in *input) current(r *plan.Raw) plan.Current {
	return plan.Current{Topic: in.shownTopic, Partition: in.partition, Raw: r, Fetched: in.fetched, Again: in.backlog}
}

// feeds reports whether the records of an input reach a node.
func (in *input) feeds(n *plan.Node) bool { return slices.ContainsFunc(n.Upstream(), in.hasSource) }

func (in *input) hasSource(n *plan.Node) bool {
	return slices.ContainsFunc(in.sources, func(s source) bool { return s.node == n })
}

// fill makes a batch the next records to process.
func (in *input) fill(batch []plan.Raw) {
	if in.readChain != nil {
		in.fetched, batch = batch, in.readChain.intercept(batch)
	}
	in.buf, in.done, in.prefetched, in.decoded = batch, 0, 0, false
	in.isLast = false
	in.prependCarried()
}

// offered returns the records of the last batch that are neither processed nor buffered.
func (in *input) offered() []plan.Raw {
	if in.ordered != nil {
		return in.ordered.offered
	}
	if b := in.end.aside; b != nil {
		return b.buf[b.done:]
	}
	return in.buf[in.done:]
}

// An Input reports a task's progress on one of its topics. It is valid for the lifetime of the task.
type Input struct{ of *input }

// Pending is the number of records of the last batch that the task still needs.
func (in Input) Pending() int { return len(in.of.offered()) }

// Wants reports whether the task should get the next batch. An ordered input reads no further ahead than it must.
func (in Input) Wants() bool {
	return in.Pending() == 0 && (in.of.ordered == nil || in.of.ordered.starved)
}

// Read is the offset after the last record that the task has consumed, or -1 if it has consumed none.
func (in Input) Read() int64 { return in.of.next.Offset }

// Position is the first offset that is not processed, -1 if nothing was read yet.
func (in Input) Position() int64 { return in.of.position().Offset }
