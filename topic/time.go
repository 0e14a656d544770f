// SPDX-License-Identifier: Apache-2.0

package topic

import (
	"errors"
	"reflect"
	"time"
)

// EventTime is how the records of a topic get their event time. The zero value declares nothing. It is for the packages of
// this module.
type EventTime struct {
	Declared bool
	Field    func(value any) time.Time // takes a pointer; nil: the record's timestamp
	// FieldID identifies the program's function, so that several sources can tell that they agree.
	FieldID uintptr

	err error
}

// withTime returns t with a declared event time: that of the program's function typed, which field calls, or without either
// the timestamps.
func (t *Untyped) withTime(typed any, field func(any) time.Time) *Untyped {
	t = t.clone()
	switch t.Time = (EventTime{Declared: true}); {
	case typed == nil:
	case reflect.ValueOf(typed).IsNil():
		t.Time.err = errors.New("the function given to Time is nil")
	default:
		t.Time.Field, t.Time.FieldID = field, reflect.ValueOf(typed).Pointer()
	}
	return t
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
	return Topic[K, V]{t.of.withTime(field, func(value any) time.Time { return field(*value.(*V)) })}
}

// TimeFromTimestamps returns t with the declaration that the timestamps of its records are their event times.
//
// That is the default, with one exception: when a stream that takes its time from a field is joined with a table whose
// time is not declared, the table is read to its end first. With this declaration the two are merged by time.
func (t Topic[K, V]) TimeFromTimestamps() Topic[K, V] {
	return Topic[K, V]{t.of.withTime(nil, nil)}
}

// Time returns p with the event time of its records taken from their values, as [Topic.Time].
func (p Pattern[K, V]) Time(field func(V) time.Time) Pattern[K, V] {
	p.of = p.of.Time(field)
	return p
}
