// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// ErrExpiredResult says that a result is older than the retention of its topic, which could delete it before anyone reads it.
var ErrExpiredResult = errors.New("a result is older than the retention of its topic, which would delete it at once")

// A Retention is how long after its timestamp a topic keeps a record.
type Retention struct {
	Ms     int64
	Hidden bool // the user may not see the topic's configs; Ms is 0
}

// Unlimited is the Ms of a topic that does not delete records by their timestamps.
const Unlimited = math.MaxInt64

// RetentionOf returns the retention of a topic. Unless it may wait for the cluster, that may not be known.
type RetentionOf = func(topic string, wait bool) (r Retention, known bool, err error)

// leastRetentionMs is the age up to which a record is written without waiting for the retention of its topic.
const leastRetentionMs = 60_000

// output opens a way that fails at a record older than its topic's retention. No policy applies: the topic is at fault, not the record.
func (t *Task) output(outputs SinkOutputs, to Way) plan.Output {
	out := outputs.OutputOf(to)
	if t.cfg.Retention == nil {
		return out
	}
	retention, known, _ := t.cfg.Retention(to.Topic, false) // only waiting can fail
	if !known {
		retention.Ms = leastRetentionMs
	} else if retention.Ms == Unlimited {
		return out
	}
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		if !known && t.now-timestamp > retention.Ms {
			found, _, err := t.cfg.Retention(to.Topic, true)
			if err != nil {
				return fmt.Errorf("read the retention of topic %q: %w", to.Topic, err)
			}
			retention, known = found, true
		}
		if t.now-timestamp > retention.Ms {
			return retention.expired(to.Topic, timestamp)
		}
		return out(key, value, timestamp, headers)
	}
}

func (r Retention) expired(topic string, timestamp int64) error {
	cause := fmt.Sprintf("keeps records for %s. Give the topic a longer retention.ms, or -1, or message.timestamp.type=LogAppendTime", time.Duration(r.Ms)*time.Millisecond)
	if r.Hidden {
		cause = "has a retention that the user may not see: grant DescribeConfigs on it"
	}
	return fmt.Errorf("%w: its time is %s, and topic %q %s; --write-expired-results (Config.WriteExpiredResults) writes it as it is",
		ErrExpiredResult, time.UnixMilli(timestamp).UTC().Format(time.RFC3339), topic, cause)
}
