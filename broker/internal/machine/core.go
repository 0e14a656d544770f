// SPDX-License-Identifier: Apache-2.0

package machine

import (
	"context"
	"log/slog"
	"time"
)

// A Token identifies a request that waits for its reply. 0 means no request.
type Token uint64

// An Event is an input to a state machine (a [Core]). Each core defines its own event types.
type Event any

// A Core is a state machine. It belongs to one goroutine at a time, which calls Replay for each entry of the log, then
// Loaded once, then Step for each event.
type Core interface {
	// Replay applies one entry and retains none of its slices. An entry that returns an error has no effect. An error
	// that wraps [ErrPassedOver] is harmless; any other means that the entry is damaged.
	Replay(e Entry) error
	// Loaded ends the replay.
	Loaded(now time.Time) Effects
	// Step fires the timers that are due and applies ev, which is nil if nothing but time has passed.
	Step(now time.Time, ev Event) Effects
}

// Effects is the output of one call of Loaded or Step. The [Machine] that drives the core carries the effects out. A
// core numbers its records consecutively, so that a reply can wait for a record.
type Effects struct {
	Records  []Record  // records to append, in order; the last one has the number Seq
	Replies  []Reply   // in the order in which they were given
	Notes    []Note    // lines for the broker's log
	Seq      uint64    // number of the last record emitted so far, by any step
	Deadline time.Time // when to call Step again even without an event; zero means never
}

// A Reply is the response to a request. It is sent once the record with the number Reply.After is committed.
type Reply struct {
	Token Token // the request; 0 means that Body is a [Task] to start
	Body  any
	After uint64
}

// A Task is work that a core cannot do itself, such as I/O. It runs in its own goroutine once the preceding records are
// committed. A non-nil result is passed to Step, unless the machine has discarded the core in the meantime.
type Task func(ctx context.Context) Event

// A Note is a line for the log of the broker.
type Note struct {
	Text  string
	Attrs []slog.Attr
}

// A Record is one record of the log. A nil Value is a tombstone. Key and Value must not be modified.
type Record struct {
	Key, Value []byte

	// Durable forces the record to disk before it is committed, regardless of the flush policy.
	Durable bool
	// Transaction is the producer transaction that the record belongs to, or nil.
	Transaction *Transaction
}

// Bytes returns the size of the key and the value.
func (r *Record) Bytes() int { return len(r.Key) + len(r.Value) }

// A Transaction identifies the transactional producer of a record.
type Transaction struct {
	ProducerID    int64
	ProducerEpoch int16
	End           *End // set if the record is a transaction marker, which has no key and no value
}

// An End is how a transaction ends.
type End struct {
	Commit           bool
	CoordinatorEpoch int32
}

// An Entry is a record read back from the log.
type Entry struct {
	Record
	Timestamp int64 // ms since the Unix epoch
}
