// SPDX-License-Identifier: Apache-2.0

package topic

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/topicdef"
)

// Time returns a copy of t that takes the event time of each record from its value. Every stream and table that reads the
// topic uses that time, in an application and in the test driver:
//
//	var Trips = topic.JSON[string, Trip]("trips").Time(func(t Trip) time.Time { return t.Started })
//
// A record with a time before 1970, such as the zero time of a missing field, is handled by the policy for records that cannot
// be decoded.
//
// The function field is not called for a null value. The event time of a tombstone is derived from the record with the
// latest event time in its partition: it is that event time, plus the difference between the timestamps of the two
// records.
func (t Topic[K, V]) Time(field func(V) time.Time) Topic[K, V] {
	return Topic[K, V](topicdef.Ref(t).Definition().WithTime(field, func(value any) time.Time { return field(*value.(*V)) }).Ref())
}

// TimeFromTimestamps returns a copy of t that declares the timestamps of its records to be their event times.
//
// Timestamps are the default event time, so the declaration matters in one case only: a join of a table with a stream that
// takes its time from a field. Without a declared time, the table is read to its end first. With one, the stream and the
// table are merged in order of event time.
func (t Topic[K, V]) TimeFromTimestamps() Topic[K, V] {
	return Topic[K, V](topicdef.Ref(t).Definition().WithTime(nil, nil).Ref())
}

// Time returns a copy of p that takes the event time of each record from its value. See [Topic.Time].
func (p Pattern[K, V]) Time(field func(V) time.Time) Pattern[K, V] {
	p.of = p.of.Time(field)
	return p
}
