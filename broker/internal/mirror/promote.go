// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/mirrors"
)

// A promotion turns a mirror topic into an ordinary topic, through two states. Each is stored before its work begins.
// In the state Draining, the topic copies the remaining records, and can still return to following the source. In the
// state Promoting, the leaders abort the open transactions by writing their own markers, so the topic can never copy
// again. The promotion is complete when all in-sync replicas have the markers.

// advancePromotions does this broker's part of the promotions, and drops the cursors (fetch positions) that are no
// longer needed.
func (m *Manager) advancePromotions(ctx context.Context) {
	m.mu.Lock()
	maps.DeleteFunc(m.cursors, func(p *topics.Partition, _ *cursor) bool { return p.Gone() != nil || !p.Topic.IsMirror() })
	m.mu.Unlock()
	for _, t := range m.topicsIn(is(mirrors.Promoting)) {
		for _, p := range t.Partitions() {
			if p.Leads() {
				m.abortOpen(ctx, p)
			}
		}
	}
	if !m.cfg.Leads() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, done := range m.doneWith(ctx, mirrors.Promoting) {
		if t := m.cfg.Topics.Named(done.Name); t != nil {
			m.promote(ctx, t)
		}
	}
}

// abortOpen aborts the open transactions of a partition, once.
func (m *Manager) abortOpen(ctx context.Context, p *topics.Partition) {
	m.mu.Lock()
	c := m.cursorLocked(p)
	aborted := c.aborted
	m.mu.Unlock()
	if aborted {
		return
	}
	open := p.Log.OpenTransactions()
	err := p.AbortMirrored(ctx)
	if err != nil {
		m.log.Error("a mirror topic can't be promoted", "topic", p.Topic.Name, "partition", p.Index, "err", err)
	} else if len(open) > 0 {
		m.log.Warn("the promotion aborts transactions that were open at the source", "topic", p.Topic.Name, "partition", p.Index,
			"transactions", len(open), "first_offset", open[0].First)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	c.aborted = err == nil
}

// doneWith returns the topics that are in the given state, and whose partitions have all finished the work of that
// state.
func (m *Manager) doneWith(ctx context.Context, state mirrors.State) []mirrors.Topic {
	waiting := m.topicsIn(is(state))
	if len(waiting) == 0 {
		return nil
	}
	all, err := mirrors.List(ctx, m.local, names(waiting)...)
	if err != nil && ctx.Err() == nil {
		m.log.Warn("a promotion waits for the brokers", "err", err)
	}
	return slices.DeleteFunc(all, func(t mirrors.Topic) bool {
		return slices.ContainsFunc(t.Partitions, func(p mirrors.Partition) bool { return p.DoneWith != state })
	})
}

// promote makes t an ordinary topic.
func (m *Manager) promote(ctx context.Context, t *topics.Topic) {
	err := m.change(ctx, t, is(mirrors.Promoting), func(set map[string]string) {
		maps.DeleteFunc(set, func(name, _ string) bool { return conf.OfMirror(name) })
	})
	switch {
	case err == nil:
		m.log.Info("mirror topic promoted", "topic", t.Name)
	case !errors.Is(err, topics.ErrNotCopying) && ctx.Err() == nil:
		m.log.Error("a mirror topic can't be promoted", "topic", t.Name, "err", err)
	}
}
