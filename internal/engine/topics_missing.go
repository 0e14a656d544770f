// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A broker that has just started may not know all topics yet, so a missing topic is looked up several times.
const (
	missingTries     = 5
	missingRetryWait = time.Second
)

// missingTopic returns an error if one of the application's internal topics no longer exists.
func (su *topicSetup) missingTopic(ctx context.Context) error {
	known := su.topics.Load()
	var names []string
	for _, in := range su.plan.Internals(known.Matches) {
		if _, ok := known.Topics[in.Name]; ok {
			names = append(names, in.Name)
		}
	}
	var gone string
	for try := range missingTries {
		if try > 0 {
			if err := backoff.Sleep(ctx, missingRetryWait); err != nil {
				return nil //nolint:nilerr // without a response, no topic counts as missing
			}
		}
		found, err := su.cluster.Topics(ctx, names...)
		if err != nil {
			return nil //nolint:nilerr // without a response, no topic counts as missing
		}
		i := slices.IndexFunc(names, func(name string) bool { _, ok := found[name]; return !ok })
		if i < 0 {
			return nil
		}
		gone = names[i]
	}
	return fmt.Errorf("internal topic %q is gone. If the broker's data was restored from an older copy, start the application again: "+
		"it recreates the topic. If the topic was deleted, reset the application (millrace app reset %s) to reprocess its inputs from the start: %w",
		gone, su.plan.App, ErrTopicDeleted)
}

// explain replaces an unknown-topic error with one that names the missing internal topic, if there is one.
func (su *topicSetup) explain(ctx context.Context, err error) error {
	if !kafkaio.UnknownTopic(err) || su.topics.Load() == nil {
		return err
	}
	if gone := su.missingTopic(ctx); gone != nil {
		return gone
	}
	return err
}
