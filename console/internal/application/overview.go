// SPDX-License-Identifier: Apache-2.0

package application

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/processor"
)

// An Overview describes the whole application: the instances that respond, and the parts that they do not cover.
type Overview struct {
	Instances []Status `json:"instances"`
	// Silent lists the instances that could not be queried, with the reasons.
	Silent []Silent `json:"silent"`
	// Orphans lists the tasks that none of Instances has.
	Orphans []Orphan `json:"orphans"`
	// Lag is the lag of all tasks, including the orphans.
	Lag int64 `json:"lag"`
	// LagError says why Lag is only a lower bound.
	LagError string `json:"lagError,omitzero"`
}

// An Orphan is a task without an owner that responds. Its lag counts from its committed offsets.
type Orphan struct {
	Sub        string  `json:"subTopology"`
	Partition  int32   `json:"partition"`
	Owner      string  `json:"owner,omitzero"` // the address or id of its instance in the last assignment
	Lag        int64   `json:"lag"`
	LagUnknown bool    `json:"lagUnknown,omitzero"` // Lag is only a lower bound
	Inputs     []Input `json:"inputs"`
}

// A Monitor combines the reports of an application's instances with the offsets on the brokers.
type Monitor struct {
	app *processor.App
	adm *kadm.Client
}

// NewMonitor returns the monitor of app. It must be closed.
func NewMonitor(app *processor.App) (*Monitor, error) {
	client, err := app.NewClient()
	if err != nil {
		return nil, err
	}
	return &Monitor{app, kadm.NewClient(client)}, nil
}

// Close closes the connections to the brokers.
func (m *Monitor) Close() { m.adm.Close() }

func (m *Monitor) offsets(ctx context.Context) offsets {
	return readOffsets(ctx, instance.Of(m.app).Engine, m.adm)
}

// Overview asks the other instances and the brokers.
func (m *Monitor) Overview(ctx context.Context) Overview {
	var now offsets
	var asking sync.WaitGroup
	asking.Go(func() { now = m.offsets(ctx) })
	others, silent := queryPeers[Status](ctx, m.app, func(string) string { return StatusPath })
	asking.Wait()
	o := overviewOf(StatusOf(m.app), others, silent)
	o.Orphans = orphansOf(m.app, o.Instances)
	o.measure(&now)
	return o
}

func overviewOf(own Status, others []Status, silent []Silent) Overview {
	o := Overview{Instances: []Status{own}, Silent: silent}
	for _, other := range others {
		// An instance on another machine may advertise a loopback address, where another application responds here.
		if other.Application != own.Application {
			o.Silent = append(o.Silent, Silent{Address: other.Address, Error: "another application serves that address"})
			continue
		}
		if !slices.ContainsFunc(o.Instances, func(s Status) bool { return s.Address == other.Address }) {
			o.Instances = append(o.Instances, other)
		}
	}
	slices.SortFunc(o.Instances, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Instance, b.Instance))
	})
	return o
}

// orphansOf returns the application's tasks that none of the instances has.
func orphansOf(app *processor.App, instances []Status) []Orphan {
	reported, owners := map[processor.TaskID]bool{}, map[processor.TaskID]string{}
	for _, i := range instances {
		for _, t := range i.Tasks {
			reported[processor.TaskID{Sub: t.Sub, Partition: t.Partition}] = true
		}
	}
	for _, h := range app.Hosts() {
		for _, id := range h.Tasks {
			owners[id] = cmp.Or(h.QueryAddress, h.Instance)
		}
	}
	engine, orphans := instance.Of(app).Engine, []Orphan{}
	for _, sub := range engine.Plan().Subs {
		tasks, _ := engine.Tasks(sub) // a starting instance knows none, which Overview.LagError reports
		for partition := range tasks.Partitions {
			if id := (processor.TaskID{Sub: sub.Name, Partition: partition}); !reported[id] {
				orphans = append(orphans, Orphan{Sub: sub.Name, Partition: partition, Owner: owners[id]})
			}
		}
	}
	return orphans
}

// measure sets all lags from the brokers' offsets.
func (o *Overview) measure(now *offsets) {
	incomplete := now.sources == nil
	for i := range o.Instances {
		s := &o.Instances[i]
		var unknown bool
		s.Lag, unknown = now.measureTasks(s.Tasks)
		o.Lag, incomplete = o.Lag+s.Lag, incomplete || unknown
	}
	for i := range o.Orphans {
		t := &o.Orphans[i]
		t.Inputs = now.inputsOf(t.Sub, t.Partition)
		t.Lag, t.LagUnknown = now.measureAll(t.Inputs)
		o.Lag, incomplete = o.Lag+t.Lag, incomplete || t.LagUnknown
	}
	switch {
	case incomplete && now.err != nil:
		o.LagError = "the offsets of some input partitions are not available: " + now.err.Error()
	case incomplete:
		o.LagError = "some input partitions have no leader, or no offset to start from yet"
	}
}
