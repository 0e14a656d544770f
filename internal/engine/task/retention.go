// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// topicOutputs opens outputs that reject a record if it is older than the retention of its topic.
type topicOutputs struct {
	out         Outputs
	retentionOf RetentionOf // nil: records of any age are written
	wall        *wallClock
	written     map[string]*int64 // see [Tally]; nil: records are not counted
}

// ErrExpiredResult reports a result that is older than the retention of its topic. The broker could delete it before
// anyone reads it.
var ErrExpiredResult = errors.New("a result is older than the retention of its topic, which would delete it at once")

// A Retention is how long after its timestamp a topic keeps a record.
type Retention struct {
	Ms     int64
	Hidden bool // the user lacks permission to read the topic's configs; Ms is 0
}

// Unlimited is the Ms of a topic that does not delete records by their timestamps.
const Unlimited = math.MaxInt64

// RetentionOf returns the retention of a topic. If wait is false, it does not wait for the cluster, and known may be
// false.
type RetentionOf = func(topic string, wait bool) (r Retention, known bool, err error)

// minRetentionMs is the age up to which a record is written without waiting to learn the retention of its topic.
const minRetentionMs = 60_000

// open opens an output that fails for a record older than its topic's retention. No error policy applies, because the
// topic's configuration is at fault, not the record.
func (op *topicOutputs) open(outputs SinkOutputs, to Destination) plan.Output {
	out := op.counted(to.Topic, outputs.OutputOf(to))
	if op.retentionOf == nil {
		return out
	}
	retention, known, _ := op.retentionOf(to.Topic, false) // only waiting can fail
	if !known {
		retention.Ms = minRetentionMs
	} else if retention.Ms == Unlimited {
		return out
	}
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		if !known && op.wall.now-timestamp > retention.Ms {
			found, _, err := op.retentionOf(to.Topic, true)
			if err != nil {
				return fmt.Errorf("read the retention of topic %q: %w", to.Topic, err)
			}
			retention, known = found, true
		}
		if op.wall.now-timestamp > retention.Ms {
			return retention.expired(to.Topic, timestamp)
		}
		return out(key, value, timestamp, headers)
	}
}

func (r Retention) expired(topic string, timestamp int64) error {
	cause := fmt.Sprintf("keeps records for %s. Give the topic a longer retention.ms, or -1, or message.timestamp.type=LogAppendTime", time.Duration(r.Ms)*time.Millisecond)
	if r.Hidden {
		cause = "has a retention that the user may not read: grant DescribeConfigs on it"
	}
	return fmt.Errorf("%w: its time is %s, and topic %q %s; --write-expired-results (Config.WriteExpiredResults) writes it as it is",
		ErrExpiredResult, time.UnixMilli(timestamp).UTC().Format(time.RFC3339), topic, cause)
}
