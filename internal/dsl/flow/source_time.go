// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/plan"
)

// Timing says where a source's records get their event time. Without By and Field, it is the record's timestamp.
type Timing struct {
	// By overrides Field. It returns ms since the Unix epoch, or a negative number to drop the record. partitionTime is
	// the highest earlier time in the record's partition, or -1.
	By func(r Record, partitionTime int64) int64
	// Field is never called with a null. Declared without a Field says that the program relies on the timestamps.
	topicdef.EventTime
}

func (t *Timing) extracts() bool { return t.By != nil || t.Field != nil }

// describe records the timing in a source node. The flag partial says that the source does not decode all records.
func (t *Timing) describe(n *plan.Node, partial bool) {
	n.Extracts, n.DeclaresTime = t.extracts(), t.Declared || t.extracts()
	if t.By == nil && !partial {
		n.TimeField = t.FieldID
	}
}

// timeOfValue sets and returns the event time of the decoded record.
func (s *source) timeOfValue(r *plan.Raw, before plan.PartitionTime) (_ int64, err error) {
	switch {
	case s.time.By != nil:
		record := s.record
		record.Headers = r.Headers
		s.record.Timestamp = max(s.time.By(record, before.Event), -1)
	case s.time.Field == nil:
	case s.record.Value == nil || s.values.IsNull(s.record.Value):
		s.record.Timestamp = before.Date(r)
	default:
		s.record.Timestamp, err = millis(s.time.Field(s.record.Value))
	}
	return s.record.Timestamp, err
}

// timeOfNull sets and returns the event time of a record whose value is not decoded.
func (s *source) timeOfNull(r *plan.Raw, before plan.PartitionTime) int64 {
	if s.record.Timestamp = r.Timestamp; s.time.extracts() {
		s.record.Timestamp = before.Date(r)
	}
	return s.record.Timestamp
}

func millis(at time.Time) (int64, error) {
	if at.Unix() < 0 {
		return 0, fmt.Errorf("the event time in the value is %s, before 1970: the field that the topic's Time reads may be missing", at.UTC().Format(time.RFC3339))
	}
	return at.UnixMilli(), nil
}
