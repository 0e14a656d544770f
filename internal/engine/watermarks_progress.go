// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/order"
	"github.com/millrace/millrace/internal/plan"
)

// longStall is how long a watermark stands still before the log is told.
const longStall = 10 * time.Second

// WatermarkProgress is how far the writers of a repartition topic are, whose records this instance puts into the order of
// event time.
type WatermarkProgress struct {
	Topic string
	// Time is the event time that all writers have reached which have input left, in ms since the Unix epoch. It is
	// NoTime if one has not begun.
	Time int64
	// HeldBy is the input that is furthest behind, and Stalled how long the watermark has not moved.
	HeldBy  kafkaio.Partition
	Stalled time.Duration

	since   time.Time
	settled int64
}

// Watermarks returns those of the hops whose writers have input left, while tasks of this instance wait for any.
func (a *App) Watermarks() (list []WatermarkProgress) {
	if published := a.watermarker.published.Load(); published != nil {
		for _, p := range *published {
			p.Stalled = time.Since(p.since)
			list = append(list, p)
		}
	}
	return list
}

// publish shows the watermarks of a round, and logs one that stands still.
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
			m.app.log.Warn("records wait for their turn, because an input before their repartition topic does not advance: "+
				"its task may be restoring, paused, slow or without an instance, or a transaction in it may be open",
				"topic", p.Topic, "held_by", p.HeldBy.String(), "for", now.Sub(p.since).Round(time.Second))
		}
	}
	m.published.Store(&list)
}
