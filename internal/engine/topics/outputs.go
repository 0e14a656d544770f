// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// AwaitOutputs waits until the output topics that the plan names exist, so that a missing topic fails the start rather
// than the first record. Brokers may create them automatically. AwaitOutputs turns on compaction for such a new topic
// if it is the output of a table.
func AwaitOutputs(ctx context.Context, c kafkaio.Cluster, p *plan.Plan, policies plan.Policies, log *slog.Logger) error {
	names := p.Written(policies)
	found, err := c.Topics(ctx, names...)
	if err != nil {
		return err
	}
	missing := without(names, found)
	tables := slices.DeleteFunc(p.TableTopics(), func(name string) bool { return !slices.Contains(missing, name) })
	// Test the permission to alter configs before the topic is created; brokers check it even for a missing topic. If
	// the test came later and failed, the topic would exist with the wrong retention, and the next start would accept
	// it.
	for _, name := range tables {
		if err := c.SetTopicConfigs(ctx, name, TableConfigs()); errors.Is(err, kerr.TopicAuthorizationFailed) {
			return &Error{fmt.Errorf("topic %q does not exist, and if the brokers created it on demand, their default retention would delete the rows of its table: "+
				"create it (millrace topics create %s --config %s=compact, or with a retention if rows may expire), or grant AlterConfigs on it: %w", name, name, cleanupPolicy, err)}
		}
	}
	if err := awaitCreation(ctx, c, missing, log); err != nil {
		return err
	}
	for _, name := range tables {
		if err := c.SetTopicConfigs(ctx, name, TableConfigs()); err != nil {
			return &Error{fmt.Errorf("the brokers have created topic %q on demand, and their default retention would delete the rows of its table: "+
				"compact it (millrace configs alter topic %s --set %s=compact), or start again if rows may expire: %w", name, name, cleanupPolicy, err)}
		}
	}
	return nil
}

// awaitCreation requests the metadata of topics until the brokers list them. A busy broker may list a topic only long
// after the controller has created it, so a topic counts as missing only if the controller does not have it either.
func awaitCreation(ctx context.Context, c kafkaio.Cluster, names []string, log *slog.Logger) error {
	for try := 1; len(names) > 0; try++ {
		found, err := c.Outputs(ctx, names...)
		if err != nil {
			return err
		}
		if names = without(names, found); len(names) == 0 {
			break
		}
		if try%absentTries == 0 {
			unknown, err := c.Uncreated(ctx, names)
			if err != nil {
				return err
			}
			if len(unknown) > 0 {
				return &Error{fmt.Errorf("the application writes to topics that do not exist, and that the brokers did not create on demand: create %q before it is started", unknown)}
			}
			if try == absentTries {
				log.Info("waiting for the brokers to list topics that were created", "topics", names)
			}
		}
		if err := backoff.Sleep(ctx, absentPause); err != nil {
			return err
		}
	}
	return nil
}

func without(names []string, found map[string]kafkaio.Topic) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { _, ok := found[name]; return ok })
}
