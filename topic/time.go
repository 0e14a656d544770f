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
// The given function is not called for a tombstone, which has no value. Its event time is estimated from the record
// with the latest event time in its partition. If the tombstone's timestamp is 5 s after that record's timestamp, its
// event time is 5 s after that record's event time.
func (t Topic[K, V]) Time(field func(V) time.Time) Topic[K, V] {
	return Topic[K, V](topicdef.Ref(t).Definition().WithTime(field, func(value any) time.Time { return field(*value.(*V)) }).Ref())
}

// TimeFromTimestamps returns a copy of t that declares the timestamps of its records to be their event times.
//
// Timestamps are the default event time, so the declaration matters in one case only: t is read as a table, and joined
// with a stream that uses [Topic.Time]. With the declaration, the records of the stream and the table are merged in
// order of event time. Without it, the table is read to its end first.
func (t Topic[K, V]) TimeFromTimestamps() Topic[K, V] {
	return Topic[K, V](topicdef.Ref(t).Definition().WithTime(nil, nil).Ref())
}

// Time returns a copy of p that takes the event time of each record from its value. See [Topic.Time].
func (p Pattern[K, V]) Time(field func(V) time.Time) Pattern[K, V] {
	p.of = p.of.Time(field)
	return p
}
