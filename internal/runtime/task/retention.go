// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// ErrExpiredResult says that a result is older than the retention of its topic, which could delete it before anyone reads it.
var ErrExpiredResult = errors.New("a result is older than the retention of its topic, which would delete it at once")

// output opens a way that fails at a record older than its topic's retention. No policy applies: the topic is at fault, not the record.
func (t *Task) output(outputs SinkOutputs, to Way) plan.Output {
	out := outputs.OutputOf(to)
	retention, ok := t.cfg.Retentions[to.Topic]
	if !ok {
		return out
	}
	retentionMs := retention.Milliseconds()
	return func(key, value []byte, timestamp int64, headers []plan.Header) error {
		if timestamp < t.now-retentionMs {
			return fmt.Errorf("%w: its time is %s, and topic %q keeps records for %s. Give the topic a longer retention.ms, or -1, or "+
				"message.timestamp.type=LogAppendTime; --write-expired-results (Config.WriteExpiredResults) writes it as it is",
				ErrExpiredResult, time.UnixMilli(timestamp).UTC().Format(time.RFC3339), to.Topic, retention)
		}
		return out(key, value, timestamp, headers)
	}
}
