// SPDX-License-Identifier: Apache-2.0

package plan

// A Tracer watches records pass the nodes of one task, while somebody follows a key: see [At.Tracer]. Each call of
// Enter or Send is matched by a call of Leave, once the record and all its results are processed.
type Tracer interface {
	// Enter reports that n gets a record.
	Enter(n *Node, r Traced)
	// Send reports that n sends a record to no child, to several, or into a queue. Other records need no such report,
	// because their only receiver calls Enter at once.
	Send(n *Node, r Traced)
	// Leave ends the last Enter or Send. returned is false during a panic.
	Leave(returned bool, err error)
	// Explain reports what n does with its current record.
	Explain(n *Node, note Note)
}

// A Traced is a record as a [Tracer] sees it. Key and Value are pointers that are valid only during the call.
type Traced struct {
	Key, Value any // a nil Value is a deletion
	Timestamp  int64
	Combined   int // if positive, Value is the partial aggregate of this many records
}

// A Wrapper is a value in which operators pass the program's values to each other.
type Wrapper interface {
	// TracedValue returns what a trace shows in place of the wrapper.
	TracedValue() any
}

// An Outcome is the kind of a [Note].
type Outcome string

// The outcomes, as the HTTP API names them.
const (
	Dropped   Outcome = "dropped" // by the operator's own rules
	Late      Outcome = "late"
	Unmatched Outcome = "no-row" // a join has found no partner
	Failed    Outcome = "failed"
	Deferred  Outcome = "held" // a result may follow later
	Produced  Outcome = "written"
	Absorbed  Outcome = "no-result"
)

// A Note explains what an operator has done with a record. Times are ms since the Unix epoch.
type Note struct {
	Outcome Outcome
	Text    string
	Key     any     // points to the key that a join has looked up, if that is not the record's key
	Window  *Missed // nil: no window is involved
}

// Missed describes a window that a record has missed, or a join window in which it has found no partner.
type Missed struct {
	Start, End int64
	ClosesAt   int64 // the first watermark at which the window is closed
	Watermark  int64 // of the operator
}
