// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/mirror/internal/repack"
)

// A route pairs a source topic with its copy on the target.
type route struct {
	topic, copy string
	from, to    topicLayout
	rules       repack.Rules
}

// errCopyDeleted means that a topic's copy was deleted on the target. The flow stops and restarts from its last commit
// before it recreates the copy, so that no batch in flight reaches the new topic.
var errCopyDeleted = errors.New("a copy was deleted")

// A follower keeps the target's topics in sync with the source's topics.
type follower struct {
	*flow
	routes chan []route  // capacity 1: the newest routes that the copier has not received
	stale  chan struct{} // capacity 1: signals that the routes are out of date

	began  time.Time
	limits map[string]int          // the max.message.bytes of each copy, by its name
	seen   map[string]topicConfigs // the source's configs at the last refresh, by topic
	// mutual is set if the target is also mirrored to the source, with unchanged topic names. Each topic is then both a
	// source and a copy.
	mutual bool
}

func newFollower(f *flow) *follower {
	return &follower{
		flow: f, routes: make(chan []route, 1), stale: make(chan struct{}, 1),
		began: time.Now(), limits: map[string]int{}, seen: map[string]topicConfigs{},
	}
}

// refreshSoon requests new routes before the next regular refresh.
func (f *follower) refreshSoon() {
	select {
	case f.stale <- struct{}{}:
	default:
	}
}

func (f *follower) run(ctx context.Context) error {
	refresh := time.NewTicker(f.RefreshInterval)
	defer refresh.Stop()
	delays := backoff.Exponential{First: 20 * time.Millisecond, Max: min(time.Second, f.RefreshInterval)}
	for thorough, pause := true, time.Duration(0); ; {
		if err := f.attempt(ctx, "follow the topics", func(ctx context.Context) error { return f.reconcile(ctx, thorough) }); err != nil {
			if errors.Is(err, errCopyDeleted) {
				return err
			}
			f.refreshSoon()
		}
		// Back off, because a partition may be without a leader for a long time.
		pause = delays.After(pause)
		if backoff.Sleep(ctx, pause) != nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-refresh.C:
			thorough, pause = true, 0
		case <-f.stale:
			thorough = false
		}
	}
}

// reconcile creates missing topics and partitions on the target, and sends the new routes to the copier. If the flag
// thorough is set, it also compares the configs and ACLs of all topics. A failure of one topic is logged and does not
// block the others.
func (f *follower) reconcile(ctx context.Context, thorough bool) error {
	source, err := f.source.layout(ctx)
	if err != nil {
		return err
	}
	target, err := f.target.layout(ctx)
	if err != nil {
		return err
	}
	_, mirrorsBack := source.topics[f.positionsName(f.Target)]
	f.mutual = f.IdentityNames && (mirrorsBack || f.opposite != nil)
	topics := slices.DeleteFunc(slices.Sorted(maps.Keys(source.topics)), func(topic string) bool { return !f.copies(topic) })
	if _, ok := source.topics[heartbeats]; !ok && f.HeartbeatInterval > 0 && time.Since(f.began) < retryTimeout {
		f.refreshSoon() // the heartbeats topic is about to be created
	}
	due := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		name := f.copyName(topic)
		return !thorough && f.limits[name] > 0 && len(target.topics[name].leaders) >= len(source.topics[topic].leaders)
	})
	if err := f.reconcileTopics(ctx, due, source, target); err != nil {
		return err
	}
	var routes []route
	for _, topic := range topics {
		name := f.copyName(topic)
		r := route{topic, name, source.topics[topic], target.topics[name], repack.Rules{Limit: f.limits[name]}}
		if name == topic && !f.NoLoopHeader {
			r.rules.From, r.rules.To = source.mark(topic), target.mark(name)
		}
		if r.rules.Limit > 0 && len(r.to.leaders) > 0 {
			routes = append(routes, r)
		}
	}
	select {
	case <-f.routes:
	default:
	}
	f.routes <- routes
	if thorough && !f.NoACLs && !f.mutual {
		if err := f.copyACLs(ctx, topics); ctx.Err() == nil {
			f.failures.report("copy ACLs", err)
		}
	}
	return nil
}

// reconcileTopics creates the copies of the given topics, and updates their partitions and configs.
func (f *follower) reconcileTopics(ctx context.Context, topics []string, source, target layout) error {
	var copies []string
	for _, topic := range topics {
		if _, ok := target.topics[f.copyName(topic)]; ok {
			copies = append(copies, f.copyName(topic))
		} else if f.limits[f.copyName(topic)] > 0 {
			return fmt.Errorf("%w: %s", errCopyDeleted, f.copyName(topic))
		}
	}
	theirs, err := f.source.describe(ctx, topics)
	if err != nil {
		return err
	}
	ours, err := f.target.describe(ctx, copies)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		err := f.reconcileTopic(ctx, topic, len(source.topics[topic].leaders), target, theirs[topic], ours[f.copyName(topic)])
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if isRetriable(err) {
			f.refreshSoon()
		}
		f.failures.report("follow topic "+topic, err)
	}
	return nil
}

func (f *follower) reconcileTopic(ctx context.Context, topic string, partitions int, target layout, theirs, ours description) error {
	name := f.copyName(topic)
	has := len(target.topics[name].leaders)
	if has == 0 {
		delete(f.seen, topic)
		if theirs.err != nil { // without the configs, a compacted topic's copy would get cleanup.policy=delete
			return theirs.err
		}
		return f.createCopy(ctx, topic, partitions, f.wanted(theirs))
	}
	var added error
	if has < partitions {
		added = f.addPartitions(ctx, name, partitions)
	}
	if isRetriable(ours.err) {
		return errors.Join(added, ours.err)
	}
	configured := errors.Join(theirs.err, ours.err)
	if configured == nil {
		configured = f.configure(ctx, topic, f.wanted(theirs), &ours)
	}
	f.limits[name] = ours.batchLimit()
	return errors.Join(added, configured)
}

func (f *follower) createCopy(ctx context.Context, topic string, partitions int, wanted topicConfigs) error {
	name := f.copyName(topic)
	t := newtopic.Topic{Name: name, Partitions: int32(partitions), Replication: f.ReplicationFactor}
	// Override the target's default, so that copied records keep their timestamps.
	t.Configs = map[string]string{timestampType: "CreateTime"}
	maps.Copy(t.Configs, wanted)
	created, err := f.target.create(ctx, f.log, t)
	if errors.Is(err, newtopic.ErrConfig) {
		// The target has rejected a config, so create the topic without its configs. The next reconcile sets the
		// acceptable ones before anything is copied. The exception is cleanup.policy, which is tried now because some
		// of its values can't be set later.
		if policy, ok := wanted["cleanup.policy"]; ok {
			t.Optional = map[string]string{"cleanup.policy": policy}
		}
		t.Configs = map[string]string{timestampType: t.Configs[timestampType]}
		created, err = f.target.create(ctx, f.log, t)
		f.seen[topic] = topicConfigs{}
	}
	if created {
		f.log.Info("created a copy", "topic", topic, "copy", name, "partitions", partitions)
	}
	if err == nil {
		f.refreshSoon()
	}
	return err
}

func (f *follower) addPartitions(ctx context.Context, name string, partitions int) error {
	resp, err := f.target.admin.UpdatePartitions(ctx, partitions, name)
	if err == nil {
		err = explain(resp[name].Err, new(resp[name].ErrMessage))
	}
	// InvalidPartitions means that the partitions exist already: the metadata came from a broker that did not know them
	// yet.
	if err != nil && !errors.Is(err, kerr.InvalidPartitions) {
		return fmt.Errorf("add partitions to %s on %s: %w", name, f.target.alias, err)
	}
	if err == nil {
		f.log.Info("added partitions", "copy", name, "partitions", partitions)
	}
	f.refreshSoon()
	return nil
}
