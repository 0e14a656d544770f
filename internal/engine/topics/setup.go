// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"maps"
	"math"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// SetUp creates the missing internal topics and logs, and checks the existing ones.
func SetUp(ctx context.Context, c kafkaio.Cluster, p *plan.Plan, replication int16) (*Survey, error) {
	s, err := settledSurvey(ctx, c, p)
	if err != nil {
		return nil, err
	}
	if err := s.fatal(); err != nil {
		return nil, &Error{err}
	}
	var create []kafkaio.NewTopic
	expire := map[string]bool{}
	if len(s.missing) > 0 {
		expire = expiring(p)
	}
	for _, in := range s.missing {
		create = append(create, NewInternal(in, s.Counts[in.Name], replication))
		if expire[in.Name] {
			maps.Copy(create[len(create)-1].Configs, trimmedConfigs)
		}
	}
	for _, name := range s.missingLogs {
		create = append(create, newLog(name, replication))
	}
	if err := c.CreateTopics(ctx, create); err != nil {
		return nil, err
	}
	for try := 0; len(s.missing)+len(s.missingLogs) > 0; try++ { // a new topic takes a moment to reach all brokers
		if try > 0 {
			if err := backoff.Sleep(ctx, 50*time.Millisecond); err != nil {
				return nil, err
			}
		}
		if s, err = settledSurvey(ctx, c, p); err != nil {
			return nil, err
		}
		if err := s.fatal(); err != nil { // an instance of another version may have created a topic differently
			return nil, &Error{err}
		}
	}
	return s, s.stopExpiry(ctx, c)
}

// The controller confirms a new topic before the brokers know it. So the lookup of a missing topic is tried absentTries
// times, absentPause apart.
const (
	absentTries = 20
	absentPause = 100 * time.Millisecond
)

// settledSurvey is like survey, but waits briefly for newly created topics to appear.
func settledSurvey(ctx context.Context, c kafkaio.Cluster, p *plan.Plan) (*Survey, error) {
	for try := 0; ; try++ {
		s, err := survey(ctx, c, p)
		if err != nil || !s.absent || try == absentTries {
			return s, err
		}
		if err := backoff.Sleep(ctx, absentPause); err != nil {
			return nil, err
		}
	}
}

// An Error is a problem with the topics that retrying does not fix.
type Error struct{ err error }

func (e *Error) Error() string { return e.err.Error() }
func (e *Error) Unwrap() error { return e.err }

// NewInternal describes an internal topic, with the cleanup policies of Kafka Streams' InternalTopicConfig. The topic
// accepts any timestamp; by default, brokers since Kafka 4 reject timestamps more than an hour ahead.
func NewInternal(in plan.Internal, partitions int32, replication int16) kafkaio.NewTopic {
	t := kafkaio.NewTopic{Name: in.Name, Partitions: partitions, Replication: replication}
	t.Optional = map[string]string{afterMaxMs: strconv.FormatInt(math.MaxInt64, 10)} // brokers before Kafka 3.6 do not know it
	if in.Changelog {
		t.Configs = map[string]string{cleanupPolicy: "compact"}
	} else {
		t.Configs = map[string]string{cleanupPolicy: "delete", retentionMs: "-1", retentionBytes: "-1"}
		t.Optional["segment.bytes"] = "52428800"
	}
	t.Configs[timestampType] = "CreateTime"
	return t
}
