// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Adopt changes the configs in which the internal topics of Kafka Streams differ from those that SetUp makes. Changelogs
// of windows are compacted, which those of Java's joins are not, and are not deleted by the clock: the error is about
// these. Records of any event time are taken where the brokers allow it; elsewhere each start warns.
func Adopt(ctx context.Context, c kafkaio.Cluster, p *plan.Plan, existing map[string]kafkaio.Topic) error {
	var errs []error
	expire := expiring(p)
	for _, in := range p.Internals(nil) {
		if _, ok := existing[in.Name]; !ok {
			continue
		}
		_ = c.SetTopicConfigs(ctx, in.Name, map[string]string{afterMaxMs: strconv.FormatInt(math.MaxInt64, 10)})
		if expire[in.Name] {
			errs = append(errs, adoptWindows(ctx, c, in.Name))
		}
	}
	return errors.Join(errs...)
}

// adoptWindows waits until the change shows: SetUp refuses a changelog that is not compacted.
func adoptWindows(ctx context.Context, c kafkaio.Cluster, topic string) error {
	err := c.SetTopicConfigs(ctx, topic, trimmedConfigs)
	if _, rejected := errors.AsType[*kerr.Error](err); rejected {
		// Confluent Cloud lets a topic that deletes do both only after it has been a compacted one.
		if c.SetTopicConfigs(ctx, topic, map[string]string{cleanupPolicy: "compact"}) == nil {
			err = c.SetTopicConfigs(ctx, topic, trimmedConfigs)
		}
	}
	for ; err == nil; err = backoff.Sleep(ctx, 50*time.Millisecond) {
		if policy, err := c.TopicConfig(ctx, topic, cleanupPolicy); policy != "delete" {
			return err
		}
	}
	return err
}

// Adoptable reports whether Adopt settles a finding.
func Adoptable(p *plan.Plan, f Finding) bool {
	return strings.Contains(f.Problem, cleanupPolicy) && expiring(p)[f.Topic]
}
