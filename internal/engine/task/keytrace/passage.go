// SPDX-License-Identifier: Apache-2.0

package keytrace

import (
	"encoding/json/jsontext"

	"github.com/millrace/millrace/internal/plan"
)

// The types of this file are part of the HTTP API. Times are ms since the Unix epoch.

// A Passage is the way of followed records through one task, from one cause. It is reported before the commit.
type Passage struct {
	Time int64  `json:"time"` // by the instance's wall clock
	Task string `json:"task"`
	// Cause is "record" if the task was processing Input, which may have another key. Otherwise it is "commit" or
	// "timer".
	Cause string `json:"cause"`
	Input *Input `json:"input,omitzero"`
	Steps []Step `json:"steps"` // in the order in which they began
	// Omitted counts the records and notes that exceeded the limits of a passage.
	Omitted int `json:"omitted,omitzero"`
}

// An Input is the position of an input record.
type Input struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// A Step is the work of one operator on one record, or on a timer.
type Step struct {
	Operator string `json:"operator"` // its name in the topology
	Place    string `json:"place"`    // its location in the source code
	// Got is nil if a source has forwarded its record, and if the operator's input is not followed.
	Got   *Record   `json:"got,omitzero"`
	Sent  []*Record `json:"sent,omitzero"`
	Notes []Note    `json:"notes,omitzero"`
}

// A Record is an input or a result of an operator. It is immutable.
type Record struct {
	Key    jsontext.Value `json:"key"`
	Window *Window        `json:"window,omitzero"`
	// Follow is the text by which the key can be followed. It is nil if the key is followed already, or is too long.
	Follow    *string        `json:"follow,omitzero"`
	Value     jsontext.Value `json:"value,omitzero"` // missing in a deletion
	Timestamp int64          `json:"timestamp"`
	// Combined is positive if Value is the partial aggregate of that many records.
	Combined int `json:"combined,omitzero"`
	// Truncated says that the key or the value is a string with the beginning of a longer text.
	Truncated bool `json:"truncated,omitzero"`
}

// A Window is a time window, a session, or a count window, which has an Index and no End.
type Window struct {
	Start int64  `json:"start"`
	End   *int64 `json:"end,omitzero"`
	Index *int64 `json:"index,omitzero"`
}

// A Note explains what an operator has done with a record.
type Note struct {
	Outcome plan.Outcome `json:"outcome"`
	Text    string       `json:"text"`
	// Key is the key that a join has looked up, if that is not the record's. Follow is as in a [Record].
	Key    jsontext.Value `json:"key,omitzero"`
	Follow *string        `json:"follow,omitzero"`
	Window *Missed        `json:"window,omitzero"`
}

// Missed is [plan.Missed] with the names of the API.
type Missed struct {
	Start     int64 `json:"start"`
	End       int64 `json:"end"`
	ClosesAt  int64 `json:"closesAt"`
	Watermark int64 `json:"watermark"`
}
