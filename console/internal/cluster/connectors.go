// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
	"github.com/millrace/millrace/internal/kafka/connectstatus"
)

// A Connector is the status of a connector's tasks, as its workers report it.
type Connector struct {
	Name          string          `json:"name"`
	Group         string          `json:"group"` // of its workers
	Type          string          `json:"type"`
	Class         string          `json:"class"`
	ConsumerGroup string          `json:"consumer_group,omitzero"` // of a sink, once it exists
	Lag           int64           `json:"lag"`                     // of a sink; -1: not known
	Tasks         []ConnectorTask `json:"tasks"`
}

// A ConnectorTask is the status of one task.
type ConnectorTask struct {
	ID       int                 `json:"id"`
	State    connectstatus.State `json:"state"`
	Finished bool                `json:"finished"`
	Worker   string              `json:"worker"`
	Restarts int64               `json:"restarts"`
	Error    string              `json:"error,omitzero"`
	RetryAt  int64               `json:"retry_at,omitzero"` // ms since the Unix epoch
}

// A ConnectorPage holds the first connectors, with totals over all connectors.
type ConnectorPage struct {
	Total      int         `json:"total"` // all matching connectors
	Items      []Connector `json:"items"`
	Workers    int         `json:"workers"`
	Tasks      int         `json:"tasks"`
	Failed     int         `json:"failed"`
	Unassigned int         `json:"unassigned"`
}

// Connectors lists the connectors of all groups of workers.
func (c *Cluster) Connectors(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	all, err := connectstatus.Groups(ctx, c.client)
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	page, byName := ConnectorPage{Items: []Connector{}}, map[string]*Connector{}
	for _, g := range all {
		page.Workers += len(g.Workers)
		for _, t := range g.Tasks {
			name := t.Connector + " " + g.Name
			if byName[name] == nil {
				byName[name] = &Connector{Name: t.Connector, Group: g.Name, Type: t.Type, Class: t.Class, Lag: -1}
			}
			byName[name].Tasks = append(byName[name].Tasks, ConnectorTask{t.ID, t.State, t.Finished, t.Worker, t.Restarts, t.Trace, t.RetryAt})
			page.count(t.State)
		}
	}
	names, total, err := pageOf(r, slices.Collect(maps.Keys(byName)))
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
		return
	}
	page.Total = total
	for _, name := range names {
		if byName[name].Type == "sink" {
			c.addLag(ctx, byName[name])
		}
		page.Items = append(page.Items, *byName[name])
	}
	reply.JSON(w, page)
}

func (p *ConnectorPage) count(s connectstatus.State) {
	p.Tasks++
	switch s {
	case connectstatus.Failed:
		p.Failed++
	case connectstatus.Unassigned:
		p.Unassigned++
	default:
	}
}

// addLag adds the consumer group and lag of a sink. It ignores errors: the group's own page shows them.
func (c *Cluster) addLag(ctx context.Context, sink *Connector) {
	name := connectstatus.SinkGroup(sink.Name)
	described, err := groups.Describe(ctx, c.client, func(string, error, string) {}, name)
	if err != nil || len(described) == 0 {
		return
	}
	sink.ConsumerGroup = name
	if p, err := groups.ProgressOf(ctx, c.adm, described[0]); err == nil && len(p.Partitions) > 0 && p.Unknown == 0 {
		sink.Lag = p.Lag
	}
}
