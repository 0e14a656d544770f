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

// Adopt changes the configs of internal topics that Kafka Streams has created to match the ones that SetUp uses.
//
// Changelogs of windows become compacted (Kafka Streams does not compact those of joins) and lose their time-based
// retention. Adopt returns an error if these changes fail. It also tries to make topics accept timestamps in the
// future. If the brokers reject that change, Adopt succeeds anyway, and each start logs a warning.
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

// adoptWindows reconfigures a window changelog and waits until the change is visible, because SetUp rejects a changelog
// that is not compacted.
func adoptWindows(ctx context.Context, c kafkaio.Cluster, topic string) error {
	err := c.SetTopicConfigs(ctx, topic, trimmedConfigs)
	if _, rejected := errors.AsType[*kerr.Error](err); rejected {
		// Confluent Cloud rejects a direct change from "delete" to "compact,delete", so set "compact" first.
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

// Adoptable reports whether Adopt fixes a finding.
func Adoptable(p *plan.Plan, f Finding) bool {
	return strings.Contains(f.Problem, cleanupPolicy) && expiring(p)[f.Topic]
}
