// SPDX-License-Identifier: Apache-2.0

package group

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
)

// A runner adapts a core, the state machine of one partition of __consumer_offsets, to [machine.Core]. It also notifies
// the core when topics are created, are deleted or gain partitions.
type runner struct {
	*core
	deleted *deletions
	dropped map[string]int // the deletions that the core has already applied
}

// deletions holds the deleted topics whose committed offsets a core must still drop. It is kept outside the core,
// because the core is discarded if an append fails.
type deletions struct {
	mu     sync.Mutex
	topics map[string]int // guarded by mu; number of deletions by topic name
}

func (d *deletions) add(topic string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.topics == nil {
		d.topics = make(map[string]int)
	}
	d.topics[topic]++
}

// done removes handled deletions from d. It keeps a topic that has been deleted again in the meantime.
func (d *deletions) done(topics map[string]int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for topic, n := range topics {
		if d.topics[topic] == n {
			delete(d.topics, topic)
		}
	}
}

func (d *deletions) all() map[string]int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.topics)
}

// A deletionsEvent signals that topics were deleted. Its reply does not wait for the log.
type deletionsEvent struct{ token token }

func (deletionsEvent) apply(*core) {}

// Replay implements [machine.Core].
func (r *runner) Replay(e machine.Entry) error { return r.core.replayEntry(e) }

// Loaded implements [machine.Core].
func (r *runner) Loaded(now time.Time) machine.Effects {
	r.topics = r.cfg.Topics()
	r.cfg.Logger.Debug("groups loaded", "groups", len(r.groups))
	fx := machineEffects(r.core.loaded(now))
	r.findDeletedTopics()
	return r.dropTopics(now, fx)
}

// Step implements [machine.Core].
func (r *runner) Step(now time.Time, ev machine.Event) machine.Effects {
	if ev == nil {
		return machineEffects(r.core.step(now, nil))
	}
	if d, ok := ev.(deletionsEvent); ok {
		fx := r.dropTopics(now, machineEffects(r.core.step(now, nil)))
		fx.Replies = append(fx.Replies, machine.Reply{Token: d.token})
		return fx
	}
	var fx machine.Effects
	e := ev.(event)
	if topics := r.cfg.Topics(); r.needsTopics(e) && topics != r.topics {
		fx = machineEffects(r.core.step(now, topicsEvent{topics}))
	}
	return mergeEffects(fx, machineEffects(r.core.step(now, e)))
}

// dropTopics applies the deletions that the core has not seen yet. They are removed from r.deleted once their
// tombstones are in the log.
func (r *runner) dropTopics(now time.Time, fx machine.Effects) machine.Effects {
	all := r.deleted.all()
	told := make(map[string]int)
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		if n := all[topic]; r.dropped[topic] != n {
			told[topic] = n
			fx = mergeEffects(fx, machineEffects(r.core.step(now, topicDeletedEvent{topic})))
		}
	}
	r.dropped = all
	if len(told) > 0 {
		fx.Replies = append(fx.Replies, machine.Reply{After: fx.Seq, Body: machine.Task(func(context.Context) machine.Event {
			r.deleted.done(told)
			return nil
		})})
	}
	return fx
}

// findDeletedTopics schedules the removal of offsets whose topics do not exist. Such offsets remain if the broker
// crashed between deleting a topic and writing the tombstones.
func (r *runner) findDeletedTopics() {
	if r.cfg.TopicID == nil {
		return
	}
	for _, g := range r.groups {
		for tp := range g.offsets {
			if _, ok := r.cfg.TopicID(tp.topic); !ok {
				r.deleted.add(tp.topic)
			}
		}
	}
}

// mergeEffects returns the effects of a followed by the effects of b.
func mergeEffects(a, b machine.Effects) machine.Effects {
	b.Records = append(a.Records, b.Records...)
	b.Replies = append(a.Replies, b.Replies...)
	b.Notes = append(a.Notes, b.Notes...)
	return b
}

// machineEffects converts fx to [machine.Effects].
func machineEffects(fx effects) machine.Effects {
	out := machine.Effects{Records: fx.records, Seq: fx.seq, Deadline: fx.deadline}
	for _, r := range fx.replies {
		out.Replies = append(out.Replies, machine.Reply{Token: r.token, Body: r.body, After: r.after})
	}
	for _, n := range fx.notes {
		out.Notes = append(out.Notes, machine.Note{Text: n.text, Attrs: n.attrs()})
	}
	return out
}

// attrs returns the log attributes of n.
func (n note) attrs() []slog.Attr {
	attrs := []slog.Attr{slog.String("group", n.group)}
	if n.member != "" {
		attrs = append(attrs, slog.String("member", n.member))
	}
	if n.reason != "" {
		attrs = append(attrs, slog.String("reason", n.reason))
	}
	if n.members > 0 {
		attrs = append(attrs, slog.Int("members", n.members))
	}
	if n.generation > 0 {
		attrs = append(attrs, slog.Int("generation", int(n.generation)))
	}
	return attrs
}

// newUUID returns a random UUID (version 4), which Kafka uses as the suffix of member ids.
func newUUID() string {
	var b [16]byte
	rand.Read(b[:])
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
