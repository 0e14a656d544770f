// SPDX-License-Identifier: Apache-2.0

package application

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine/instance"
)

// A Sample holds the metrics of an instance at one moment.
type Sample struct {
	Time    int64 `json:"time"` // ms since the Unix epoch
	Records int64 `json:"records"`
	Lag     int64 `json:"lag"`
	Dropped int64 `json:"dropped"`
	State   int64 `json:"stateBytes"` // on disk
	Memory  int64 `json:"memory"`     // bytes of state and queued records
	// LagUnknown means that Lag is only a lower bound, because the brokers did not report all offsets.
	LagUnknown bool `json:"lagUnknown,omitzero"`
	// Uncommitted is the lag of the whole application by its committed offsets, so it includes the tasks of dead
	// instances. It is nil if it is not known.
	Uncommitted *int64 `json:"uncommitted,omitzero"`
}

// A Past is the history of one instance.
type Past struct {
	Application string   `json:"application"`
	Address     string   `json:"address,omitzero"`
	Samples     []Sample `json:"samples"` // the oldest first
	// Error says why the instance delivers no more samples.
	Error string `json:"error,omitzero"`
}

// last returns the time of the newest sample, or 0.
func (p *Past) last() int64 {
	if len(p.Samples) == 0 {
		return 0
	}
	return p.Samples[len(p.Samples)-1].Time
}

// after returns the samples that are newer than a time.
func after(samples []Sample, time int64) []Sample {
	i, _ := slices.BinarySearchFunc(samples, time+1, func(s Sample, time int64) int { return cmp.Compare(s.Time, time) })
	return samples[i:]
}

const (
	sampleEvery = 5 * time.Second
	historyTime = time.Hour
)

// A History keeps the samples of the last hour. It also copies the samples of the other instances as they are taken, so
// that they outlast the death of their instance.
type History struct {
	monitor *Monitor

	mu     sync.Mutex
	own    []Sample
	others map[string]*Past // by address
}

// NewHistory returns an empty history of the monitor's application.
func NewHistory(m *Monitor) *History { return &History{monitor: m, others: map[string]*Past{}} }

// Run takes samples until ctx ends.
func (h *History) Run(ctx context.Context) {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	for {
		h.take(ctx, time.Now())
		h.collect(ctx)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (h *History) take(ctx context.Context, now time.Time) {
	offsets := h.monitor.offsets(ctx)
	p := h.monitor.app.Progress()
	s := Sample{Time: now.UnixMilli(), Records: p.Records, Uncommitted: offsets.uncommitted(), Memory: p.Memory.Uncommitted + p.Memory.Cached + p.Memory.Queued}
	var tasks []Task
	for _, t := range p.Tasks {
		tasks = append(tasks, taskOf(t))
		s.State += t.StateDisk
		for _, n := range t.Dropped {
			s.Dropped += n
		}
	}
	s.Lag, s.LagUnknown = offsets.measureTasks(tasks)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.own = append(after(h.own, now.Add(-historyTime).UnixMilli()), s)
}

// collect copies the new samples of the other instances.
func (h *History) collect(ctx context.Context) {
	app := h.monitor.app
	answers, silent := queryPeers[Past](ctx, app, func(address string) string {
		h.mu.Lock()
		defer h.mu.Unlock()
		return fmt.Sprintf("%s?after=%d", HistoryPath, cmp.Or(h.others[address], &Past{}).last())
	})
	if ctx.Err() != nil {
		return // the failures say nothing about the instances
	}
	self := instance.Of(app)
	name := self.Engine.Plan().App
	h.mu.Lock()
	defer h.mu.Unlock()
	for address, p := range h.others {
		p.Error = "it has left the application"
		if p.Samples = after(p.Samples, time.Now().Add(-historyTime).UnixMilli()); len(p.Samples) == 0 {
			delete(h.others, address)
		}
	}
	of := func(address string) *Past {
		if h.others[address] == nil {
			h.others[address] = &Past{Application: name, Address: address}
		}
		return h.others[address]
	}
	for _, s := range silent {
		of(cmp.Or(s.Address, s.Instance)).Error = "it does not respond: " + s.Error
	}
	for _, answer := range answers {
		if answer.Application == name && answer.Address != self.Address {
			p := of(answer.Address)
			p.Error, p.Samples = "", append(p.Samples, after(answer.Samples, p.last())...)
		}
	}
}

// past returns the samples of this instance that are newer than a time.
func (h *History) past(since int64) Past {
	self := instance.Of(h.monitor.app)
	h.mu.Lock()
	defer h.mu.Unlock()
	return Past{Application: self.Engine.Plan().App, Address: self.Address, Samples: slices.Clone(after(h.own, since))}
}

// ServeHTTP responds with the history of this instance.
func (h *History) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text := cmp.Or(r.URL.Query().Get("after"), "0")
	since, err := strconv.ParseUint(text, 10, 62)
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", fmt.Errorf("after=%s: want ms since the Unix epoch", text)))
		return
	}
	reply.JSON(w, h.past(int64(since)))
}

// All returns the history of every instance of the last hour, beginning with this one.
func (h *History) All(ctx context.Context) []Past {
	h.collect(ctx)
	all := []Past{h.past(0)}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.others {
		all = append(all, Past{p.Application, p.Address, slices.Clone(p.Samples), p.Error})
	}
	slices.SortFunc(all[1:], func(a, b Past) int { return cmp.Compare(a.Address, b.Address) })
	return all
}
