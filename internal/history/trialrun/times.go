// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// A clock finds the event times of successive records of an input partition, as a task would.
type clock struct {
	place        processor.Intercepted
	interceptors []processor.Interceptor
	decode       plan.EventTime // nil if the event time is the timestamp
	reached      plan.PartitionTime
}

func (r *run) clock(in *input, part *inputPart, reached int64) *clock {
	c := &clock{
		place: processor.Intercepted{Topic: in.topic, Partition: part.Num}, interceptors: r.Engine.Interceptors,
		reached: plan.PartitionTime{Event: reached, Stamp: -1},
	}
	if source := in.sources[0]; source.Extracts {
		c.decode = source.EventTimes()
	}
	return c
}

// timeOf returns the event time of a record. If the record has none, it returns false and the time reached so far.
func (c *clock) timeOf(record *plan.Raw) (at int64, ok bool) {
	defer func() {
		if recover() != nil || !ok { // the run applies the error policy
			at, ok = c.reached.Event, false
		}
	}()
	seen := c.place
	seen.Offset, seen.Key, seen.Value, seen.Timestamp, seen.Headers = record.Offset, record.Key, record.Value, record.Timestamp, record.Headers
	for _, x := range c.interceptors {
		if x.Read != nil && x.Read(&seen) != nil {
			return 0, false
		}
	}
	if at = seen.Timestamp; c.decode != nil {
		var err error
		if at, err = c.decode(&plan.Raw{Key: seen.Key, Value: seen.Value, Headers: seen.Headers, Timestamp: at, Offset: seen.Offset}, c.reached); err != nil {
			return 0, false
		}
	}
	if at >= max(c.reached.Event, 0) {
		c.reached = plan.PartitionTime{Event: at, Stamp: seen.Timestamp}
	}
	return at, at >= 0
}

// isBefore reports whether a record is known to be earlier than a time.
func (c *clock) isBefore(record *plan.Raw, limit int64) bool {
	at, ok := c.timeOf(record)
	return ok && at < limit
}

// A disorder sees the times of the retained records of a partition, and estimates the times of the deleted ones.
type disorder struct {
	first, highest, most int64
}

func newDisorder() *disorder { return &disorder{first: never, highest: always} }

func (d *disorder) add(at int64) {
	if d.first == never {
		d.first = at
	}
	d.highest = max(d.highest, at)
	d.most = max(d.most, d.highest-at)
}

// bound returns the latest time of a deleted record, if those were no further out of order than the retained ones.
func (d *disorder) bound() int64 { return later(d.first, d.most) }

// expiredUntil returns the latest timestamp of a record that an output topic with these configs may have deleted. Only
// retention by age sets a limit. The retained records do not, because tasks write a backlog one after another.
func expiredUntil(configs map[string]string, now time.Time) int64 {
	age, err := strconv.ParseInt(configs[retentionMs], 10, 64)
	if err != nil || age < 0 || configs[retentionBytes] != "-1" {
		return never
	}
	return now.UnixMilli() - age
}
