// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link"
)

// Limits asks how large records may be in the topics that are written, so that a
// record that is larger is known before anything of it is sent: a failure that comes
// back from the broker would end the whole application.
func Limits(ctx context.Context, c link.Cluster, p *plan.Plan, log *slog.Logger) map[string]int {
	topics := map[string]bool{}
	for _, s := range p.Subs {
		for _, n := range s.Nodes {
			if n.Kind == plan.Sink && n.Topic != "" {
				topics[n.Topic] = true
			}
		}
		for _, st := range s.Stores {
			topics[p.Changelog(st.Name)] = true
		}
	}
	const key = "max.message.bytes"
	configs, err := c.TopicConfigs(ctx, slices.Sorted(maps.Keys(topics)), []string{key})
	if err != nil {
		log.Debug("how large records of topics may be is not known", "err", err)
	}
	limits := map[string]int{}
	for topic, config := range configs {
		if n, err := strconv.ParseInt(config[key], 10, 32); err == nil {
			limits[topic] = int(n)
			c.Limit(topic, int32(min(n, math.MaxInt32)))
		}
	}
	return limits
}

// AwaitOutputs waits until the topics that are written by name exist. Brokers that create
// topics on demand take a moment to do so; elsewhere the error names what is missing,
// which would else be known at the first record, and end the application there.
//
// made is the number of partitions that were just created. Apache Kafka shows no further topic until it has all their logs.
func AwaitOutputs(ctx context.Context, c link.Cluster, p *plan.Plan, policies plan.Policies, made int) error {
	names, tries := p.Written(policies), min(outputTries+made/2, mostOutputTries)
	for try := 0; ; try++ {
		found, err := c.Outputs(ctx, names...)
		if err != nil {
			return err
		}
		missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { _, ok := found[name]; return ok })
		if len(missing) == 0 {
			return nil
		}
		if try == tries {
			return &Error{fmt.Errorf("the application writes to topics that do not exist, and the brokers do not create them on demand: create %q before it is started", missing)}
		}
		if err := link.Pause(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// How often topics are looked for that brokers may be creating: usually, and at most.
const outputTries, mostOutputTries = 20, 600
