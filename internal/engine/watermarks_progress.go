// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// longStall is how long a watermark may stand still before a warning is logged.
const longStall = 10 * time.Second

// WatermarkProgress is the watermark of a repartition topic whose records this instance sorts by event time. The
// watermark is the event time that the topic's writers, which are upstream tasks, have reached.
type WatermarkProgress struct {
	Topic string
	// Time is the watermark, in ms since the Unix epoch. Writers without unread input do not count. It is NoTime if a
	// writer has not started.
	Time int64
	// HeldBy is the input that is furthest behind, and Stalled is how long the watermark has not advanced.
	HeldBy  kafkaio.Partition
	Stalled time.Duration

	since   time.Time
	settled int64
}

// Watermarks returns the watermarks of the ordered repartition topics whose writers have unread input. It returns none
// unless a task of this instance waits for a watermark.
func (a *App) Watermarks() (list []WatermarkProgress) {
	if published := a.watermarker.published.Load(); published != nil {
		for _, p := range *published {
			p.Stalled = time.Since(p.since)
			list = append(list, p)
		}
	}
	return list
}

// publish makes newly computed watermarks available to App.Watermarks, and warns of one that stands still.
func (m *watermarker) publish(marks map[string]order.Watermark, now time.Time) {
	was := m.app.Watermarks()
	var list []WatermarkProgress
	for _, h := range m.hops {
		w := marks[h.Topic]
		if w.Bound.Settled() >= m.round.At-order.Linger {
			continue
		}
		p := WatermarkProgress{Topic: h.Topic, Time: w.Bound.Unsettled().Time, HeldBy: w.HeldBy, since: now, settled: w.Bound.Settled()}
		if p.Time < 0 || p.Time > plan.LastTime {
			p.Time = plan.NoTime
		}
		i := slices.IndexFunc(was, func(old WatermarkProgress) bool { return old.Topic == h.Topic })
		if i >= 0 && was[i].settled == p.settled && was[i].HeldBy == p.HeldBy && m.round.Commits[p.HeldBy].Offset == m.before[p.HeldBy].Offset {
			p.since = was[i].since
		}
		if list = append(list, p); now.Sub(p.since) >= longStall && m.stalled.due(now, logInterval) {
			m.app.log.Warn("records wait for event-time order, because an input upstream of their repartition topic does not advance: "+
				"its task may be restoring, paused, slow or without an instance, or a transaction in it may be open",
				"topic", p.Topic, "held_by", p.HeldBy.String(), "for", now.Sub(p.since).Round(time.Second))
		}
	}
	m.published.Store(&list)
}
