// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
)

// ErrTopicDeleted reports that an internal topic, or a source topic read by name, was deleted while the application
// ran.
var ErrTopicDeleted = errors.New("a topic that the application needs was deleted")

// goneAfter is the number of consecutive checks that must miss a topic before it counts as deleted. One broker may not
// yet know a topic that another has reported.
const goneAfter = 3

// A watcher detects topics that were created, deleted or given more partitions. Any goroutine may use checkNow and the
// field witnesses. Only the goroutine of the method run uses the rest.
//
// The Kafka client could follow topic patterns itself, but it would subscribe to a new topic before anyone has checked
// its partition count. The group assigns a new topic only once all members know it, so no task moves just because one
// member saw it first.
type watcher struct {
	app       *App
	wake      chan struct{} // capacity 1: see checkNow
	witnesses readWitnesses
	missing   map[string]int // by source topic: the consecutive checks that missed it
}

func (w *watcher) run(ctx context.Context) {
	a := w.app
	tick := time.NewTicker(a.cfg.TopicsInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-w.wake:
		case <-ctx.Done():
			return
		}
		err := w.check(ctx)
		_, wrong := errors.AsType[*topics.Error](err)
		switch {
		case err == nil || ctx.Err() != nil:
		case wrong || errors.Is(err, kafkaio.ErrClosed) || errors.Is(err, ErrTopicDeleted):
			a.fail(err)
		default: // a broker may be starting, so the next check may succeed
			a.log.Warn("checking the topics failed", "err", err)
		}
	}
}

// check compares the cluster's topics with the known ones, and updates the subscription if they differ. Usually nothing
// has changed, and that costs one request.
func (w *watcher) check(ctx context.Context) error {
	a := w.app
	found, m, overlaps, err := topics.Sources(ctx, a.cluster, a.plan)
	if err != nil {
		return err
	}
	known := a.topics.Load()
	for topic := range known.Backlogs { // backlog topics, which a rescale leaves, do not change while the application runs
		found[topic] = known.Topics[topic]
	}
	for topic, internal := range known.Internal {
		if _, ok := found[topic]; ok || !internal {
			continue
		}
		if err := a.setup.missingTopic(ctx); err != nil {
			return err
		}
	}
	if err := w.countMissing(known, found); err != nil {
		return err
	}
	if err := w.witnesses.check(ctx, a.cluster, known, found); err != nil {
		return err
	}
	if len(overlaps) == 0 && w.unchanged(known, found, m) {
		return nil
	}
	s, err := topics.SetUp(ctx, a.cluster, a.plan, a.cfg.Replication)
	if err != nil {
		return fmt.Errorf("topics have changed: %w", err)
	}
	w.reconcile(known, s)
	now := topics.NewSet(a.plan, s, known)
	now.Limits = topics.LimitsOf(ctx, a.cluster, a.plan, a.cfg.Policies, a.log)
	w.logChanges(known, now)
	w.adopt(ctx, now)
	return a.setup.publishLayout(ctx, false) // not required, because the start has already recorded the types' fields
}

// countMissing updates w.missing. It fails if a topic that is read by name is gone.
func (w *watcher) countMissing(known *topics.Set, found map[string]kafkaio.Topic) error {
	for topic := range known.Topics {
		if !known.Reads(topic) {
			continue
		}
		is, ok := found[topic]
		recreated := ok && is.ID != known.Topics[topic].ID
		if ok && !recreated {
			delete(w.missing, topic)
			continue
		}
		w.missing[topic]++
		if w.missing[topic] < goneAfter || !readByName(known, topic) {
			continue
		}
		if recreated {
			return errRecreated(topic)
		}
		return fmt.Errorf("topic %q is gone: create it and restart the application: %w", topic, ErrTopicDeleted)
	}
	return nil
}

// readByName reports whether a topic is read by its name rather than through a pattern.
func readByName(known *topics.Set, topic string) bool {
	for _, topics := range known.Matches {
		if slices.Contains(topics, topic) {
			return false
		}
	}
	return true
}

// gone reports whether a topic has been missing long enough to count as deleted.
func (w *watcher) gone(topic string) bool { return w.missing[topic] >= goneAfter }

// unchanged reports whether the found topics equal the known ones, ignoring deletions that are not yet certain.
func (w *watcher) unchanged(known *topics.Set, found map[string]kafkaio.Topic, m plan.Matches) bool {
	for topic, is := range found {
		was, ok := known.Topics[topic]
		if w.missing[topic] > 0 { // the topic was recreated with another id
			if w.gone(topic) {
				return false
			}
			continue
		}
		if !ok || is.Partitions > was.Partitions {
			return false
		}
	}
	for _, topics := range known.Matches {
		if slices.ContainsFunc(topics, w.gone) {
			return false
		}
	}
	for expr, topics := range m {
		for _, topic := range topics {
			if !slices.Contains(known.Matches[expr], topic) {
				return false
			}
		}
	}
	return true
}

// reconcile adjusts the topics in s that match patterns. It keeps those whose deletion is not yet certain, and removes
// those that are gone. If a removed topic was recreated, the next check finds the new one.
func (w *watcher) reconcile(known *topics.Set, s *topics.Survey) {
	for topic := range known.Globals {
		if w.missing[topic] > 0 {
			s.Found[topic] = known.Topics[topic]
		}
	}
	for expr, topics := range known.Matches {
		for _, topic := range topics {
			at, there := slices.BinarySearch(s.Matches[expr], topic)
			switch {
			case w.gone(topic):
				if there {
					s.Matches[expr] = slices.Delete(s.Matches[expr], at, at+1)
				}
				delete(s.Found, topic)
				delete(w.missing, topic)
			case w.missing[topic] > 0:
				if !there {
					s.Matches[expr] = slices.Insert(s.Matches[expr], at, topic)
				}
				s.Found[topic] = known.Topics[topic]
			}
		}
	}
}

// logChanges logs the differences between two views of the topics.
func (w *watcher) logChanges(known, now *topics.Set) {
	for _, expr := range w.app.plan.Patterns() {
		for _, topic := range now.Matches[expr] {
			if !slices.Contains(known.Matches[expr], topic) {
				w.app.log.Info("a topic that matches a pattern is read from now on", "topic", topic, "pattern", expr, "partitions", now.Topics[topic].Partitions)
			}
		}
		for _, topic := range known.Matches[expr] {
			if !slices.Contains(now.Matches[expr], topic) {
				w.app.log.Warn("a topic that matched a pattern is gone, and is no longer read", "topic", topic, "pattern", expr)
			}
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(now.Topics)) {
		was, is := known.Topics[topic].Partitions, now.Topics[topic].Partitions
		if was > 0 && is > was {
			w.app.log.Info("a source topic has more partitions, which are read from now on", "topic", topic, "partitions", is, "before", was)
		}
	}
}

// adopt switches to a new view of the topics. It starts the tasks of partitions that were assigned before they were
// known, and updates the member's subscription.
func (w *watcher) adopt(ctx context.Context, now *topics.Set) {
	a := w.app
	a.mu.Lock()
	a.topics.Store(now)
	var left []kafkaio.Partition
	for _, p := range a.tasks.unknown {
		switch {
		case a.closing:
		case now.Has(p):
			a.tasks.attach(p, 0, false)
		default:
			left = append(left, p)
		}
	}
	a.tasks.unknown = left
	a.tasks.advance()
	a.mu.Unlock()
	a.member.Subscribe(ctx, now.Subscription(a.plan))
	a.updateState()
}

// checkNow triggers a check without waiting for the interval.
func (w *watcher) checkNow() { signal(w.wake) }
