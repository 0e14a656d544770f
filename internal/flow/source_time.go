// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"fmt"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// A TimeOf gives the event time of a record, in ms since the Unix epoch, negative to
// drop it. partitionTime is the highest time before it in its partition, or -1.
type TimeOf[K, V any] = func(r processor.Record[K, V], partitionTime int64) int64

// Timing says where the records of a source get their event time. With neither function it is their timestamp.
type Timing[K, V any] struct {
	By       TimeOf[K, V]      // the source's own function, which overrides Field
	Field    func(V) time.Time // the topic's function; it never gets a null
	FieldID  uintptr           // see [FieldID]
	Declared bool              // the program has said what the event time is, or relies on the timestamps
}

// FieldID identifies the function that a topic has declared, so that several sources can tell that they agree.
func FieldID[V any](field func(V) time.Time) uintptr { return reflect.ValueOf(field).Pointer() }

func (t *Timing[K, V]) extracts() bool { return t.By != nil || t.Field != nil }

// describe notes the timing in the node of a source. partial says that the source does not decode all records.
func (t *Timing[K, V]) describe(n *plan.Node, partial bool) {
	n.Extracts, n.DeclaresTime = t.extracts(), t.Declared || t.extracts()
	if t.By == nil && !partial {
		n.TimeField = t.FieldID
	}
}

// timeOfValue sets and returns the event time of the decoded record.
func (s *source[K, V]) timeOfValue(r *plan.Raw, before plan.PartitionTime) (_ int64, err error) {
	switch {
	case s.time.By != nil:
		s.record.Headers = r.Headers
		s.record.Timestamp = max(s.time.By(s.record, before.Event), -1)
	case s.time.Field == nil:
	case s.values.IsNull != nil && s.values.IsNull(s.record.Value):
		s.record.Timestamp = before.Date(r)
	default:
		s.record.Timestamp, err = millis(s.time.Field(s.record.Value))
	}
	return s.record.Timestamp, err
}

// timeOfNull sets and returns the event time of a record whose value is not decoded.
func (s *source[K, V]) timeOfNull(r *plan.Raw, before plan.PartitionTime) int64 {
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
