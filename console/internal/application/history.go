// SPDX-License-Identifier: Apache-2.0

package application

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/processor"
)

// A Sample holds the metrics of an instance at one moment.
type Sample struct {
	Time    int64 `json:"time"` // ms since the Unix epoch
	Records int64 `json:"records"`
	Lag     int64 `json:"lag"`
	Dropped int64 `json:"dropped"`
	State   int64 `json:"stateBytes"` // on disk
	Memory  int64 `json:"memory"`     // bytes of state and queued records
}

const (
	sampleEvery = 5 * time.Second
	historyTime = time.Hour
)

// A History keeps the samples of the last hour.
type History struct {
	app *processor.App

	mu      sync.Mutex
	samples []Sample // the oldest first
}

// NewHistory returns an empty history of app.
func NewHistory(app *processor.App) *History { return &History{app: app} }

// Run takes samples until ctx ends.
func (h *History) Run(ctx context.Context) {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	for {
		h.take(time.Now())
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (h *History) take(now time.Time) {
	p := h.app.Progress()
	s := Sample{Time: now.UnixMilli(), Records: p.Records, Lag: p.Lag(), Memory: p.Memory.Uncommitted + p.Memory.Cached + p.Memory.Queued}
	for _, t := range p.Tasks {
		s.State += t.StateDisk
		for _, n := range t.Dropped {
			s.Dropped += n
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	old := 0
	for old < len(h.samples) && h.samples[old].Time < s.Time-historyTime.Milliseconds() {
		old++
	}
	h.samples = append(slices.Delete(h.samples, 0, old), s)
}

// A Past is the history of one instance.
type Past struct {
	Application string   `json:"application"`
	Address     string   `json:"address,omitzero"`
	Samples     []Sample `json:"samples"`
}

// Past returns the history of this instance.
func (h *History) Past() Past {
	self := instance.Of(h.app)
	h.mu.Lock()
	defer h.mu.Unlock()
	return Past{self.Engine.Plan().App, self.Address, slices.Clone(h.samples)}
}

// All returns the history of every reachable instance.
func (h *History) All(ctx context.Context) []Past {
	all := []Past{h.Past()}
	others, _ := queryPeers[Past](ctx, h.app, HistoryPath)
	for _, other := range others {
		if other.Application == all[0].Application && !slices.ContainsFunc(all, func(p Past) bool { return p.Address == other.Address }) {
			all = append(all, other)
		}
	}
	return all
}
