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

// ErrTopicDeleted says that a topic that the application reads by its name, or made for itself, was deleted
// while it ran.
var ErrTopicDeleted = errors.New("a topic that the application needs was deleted")

// goneAfter is in how many looks, one after the other, a topic must be missing before it
// counts as deleted: a broker may not have heard of a topic yet that another has told of.
const goneAfter = 3

// A watcher looks for topics that have come, gone or grown. It belongs to one goroutine.
//
// The client could follow patterns itself, but it would join the group for a topic before
// anybody has checked that the internal topics and those that it is joined with still fit.
// A new topic is dealt out when all members know it: no task moves because one member has
// seen it first.
type watcher struct {
	app       *App
	wake      chan struct{} // capacity 1: see checkNow
	witnesses readWitnesses
	missing   map[string]int // looks in which a topic that is read was not there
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
		default: // as of a broker that is starting: the next look may do
			a.log.Warn("topics could not be looked at", "err", err)
		}
	}
}

// check compares the topics with what is known of them, and has the group share out what
// has changed. It begins with what costs one request, and is all there is as a rule.
func (w *watcher) check(ctx context.Context) error {
	a := w.app
	found, m, overlaps, err := topics.Sources(ctx, a.cluster, a.plan)
	if err != nil {
		return err
	}
	known := a.topics.Load()
	for topic := range known.Backlogs { // they do not change while the application runs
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
	return a.setup.publishLayout(ctx, false) // the start has recorded the fields
}

// countMissing notes which topics are not there. The error is that one is gone which is read by
// its name.
func (w *watcher) countMissing(known *topics.Set, found map[string]kafkaio.Topic) error {
	for topic := range known.Topics {
		if !known.Reads(topic) {
			continue
		}
		is, ok := found[topic]
		again := ok && is.ID != known.Topics[topic].ID
		if ok && !again {
			delete(w.missing, topic)
			continue
		}
		w.missing[topic]++
		if w.missing[topic] < goneAfter || !readByName(known, topic) {
			continue
		}
		if again {
			return errRecreated(topic)
		}
		return fmt.Errorf("topic %q is gone: create it and start the application anew: %w", topic, ErrTopicDeleted)
	}
	return nil
}

// readByName tells whether a topic is read by its name, not because of a pattern.
func readByName(known *topics.Set, topic string) bool {
	for _, topics := range known.Matches {
		if slices.Contains(topics, topic) {
			return false
		}
	}
	return true
}

// gone tells whether a topic has been missing for long enough.
func (w *watcher) gone(topic string) bool { return w.missing[topic] >= goneAfter }

// unchanged tells whether what was found is what is known, or not sure enough to be news.
func (w *watcher) unchanged(known *topics.Set, found map[string]kafkaio.Topic, m plan.Matches) bool {
	for topic, is := range found {
		was, ok := known.Topics[topic]
		if w.missing[topic] > 0 { // it is another of the same name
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

// reconcile leaves matches as they were where it is not sure that they are gone, and takes
// those away that are, though another of the same name may be there by now: that one is
// found by the next look.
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

// logChanges logs what has changed.
func (w *watcher) logChanges(known, now *topics.Set) {
	for _, expr := range w.app.plan.Patterns() {
		for _, topic := range now.Matches[expr] {
			if !slices.Contains(known.Matches[expr], topic) {
				w.app.log.Info("a topic that matches a pattern is read from now on", "topic", topic, "pattern", expr, "partitions", now.Topics[topic].Partitions)
			}
		}
		for _, topic := range known.Matches[expr] {
			if !slices.Contains(now.Matches[expr], topic) {
				w.app.log.Warn("a topic that matched a pattern is gone, and is read no more", "topic", topic, "pattern", expr)
			}
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(now.Topics)) {
		was, is := known.Topics[topic].Partitions, now.Topics[topic].Partitions
		if was > 0 && is > was {
			w.app.log.Info("a source topic has got more partitions, which are read from now on", "topic", topic, "partitions", is, "before", was)
		}
	}
}

// adopt goes on with what is known now of the topics: partitions that the group gave
// before they were known get their tasks, and the member joins for what it reads now.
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

// checkNow has the watcher look at the topics now.
func (w *watcher) checkNow() { signal(w.wake) }
