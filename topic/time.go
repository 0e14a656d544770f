// SPDX-License-Identifier: Apache-2.0

package topic

import (
	"errors"
	"time"
)

// eventTime is how the records of a topic get their event time. The zero value declares nothing.
type eventTime[V any] struct {
	declared bool
	field    func(V) time.Time // nil: the record's timestamp
	err      error
}

// Time returns t with the event time of its records taken from their values. Every stream and table that reads the
// topic uses that time, in an application and in the test driver:
//
//	var Trips = topic.JSON[string, Trip]("trips").Time(func(t Trip) time.Time { return t.Started })
//
// A time before 1970, such as the zero time of a missing field, meets the policy for records that cannot be decoded.
//
// field is not called for a null value. A tombstone is dated from the latest event time in its partition: it comes as long
// after that record as its timestamp is after that record's timestamp.
func (t Topic[K, V]) Time(field func(V) time.Time) Topic[K, V] {
	t.time = eventTime[V]{declared: true, field: field}
	if field == nil {
		t.time.err = errors.New("the function given to Time is nil")
	}
	return t
}

// TimeFromTimestamps returns t with the declaration that the timestamps of its records are their event times.
//
// That is the default, with one exception: when a stream that takes its time from a field is joined with a table whose
// time is not declared, the table is read to its end first. With this declaration the two are merged by time.
func (t Topic[K, V]) TimeFromTimestamps() Topic[K, V] {
	t.time = eventTime[V]{declared: true}
	return t
}

// EventTime returns the function given to [Topic.Time], or nil. declared is also true after [Topic.TimeFromTimestamps].
func (t Topic[K, V]) EventTime() (field func(V) time.Time, declared bool) {
	return t.time.field, t.time.declared
}

// Time returns p with the event time of its records taken from their values, as [Topic.Time].
func (p Pattern[K, V]) Time(field func(V) time.Time) Pattern[K, V] {
	p.of = p.of.Time(field)
	return p
}
