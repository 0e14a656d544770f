// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/peer"
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/opaque"
)

// An App is a running instance of a topology. It joins the consumer group that is named after the application, and
// runs the tasks that the group assigns to it. Its methods are safe for concurrent use.
type App struct {
	internals
	engine     *engine.App
	client     watchdog.Opener
	connectors connectors // nil if the topology has none
}

type internals = opaque.Value[*instance.Instance]

// Start runs t and returns without waiting for the brokers. It returns an error if the topology or the configuration is
// invalid, or if another process uses the state directory ([ErrInUse]). A later failure stops the App, see [App.Err].
// Cancelling ctx closes the App within 30 seconds.
func Start(ctx context.Context, t *Topology, cfg Config) (*App, error) {
	p, err := t.build()
	if err != nil {
		return nil, err
	}
	graph := plan.GraphOf(t)
	graph.Run()
	config := cfg.engine()
	config.Peers = peer.Client{App: p.App, Token: cfg.Queries.Token, TLS: cfg.Queries.TLS != nil, HTTP: cfg.Queries.client()}
	attached, _ := graph.Connectors.(connectors)
	if attached != nil {
		config.Provide, config.Filled = attached.CreateTopics, attached.AwaitSources
	}
	running, err := engine.Start(ctx, p, config)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", t.ApplicationID(), err)
	}
	a := &App{
		internals: opaque.New(instance.New(running, config.Peers, cfg.Queries.Address)),
		engine:    running, client: watchdog.Clients(nil, ClientOptions(cfg)...), connectors: attached,
	}
	if attached != nil {
		a.runConnectors(cfg)
	}
	return a, nil
}

// Close shuts the App down gracefully: it commits, releases the tasks, leaves the group unless Config.StayOnClose is
// set, and waits for all goroutines. If ctx ends first, the uncommitted work is discarded and the next owner of each
// task repeats it. A second call waits as well.
func (a *App) Close(ctx context.Context) error {
	defer instance.Of(a).Stop()
	return a.engine.Close(ctx)
}

// Done returns a channel that is closed when the App has closed or failed, and has released its resources.
func (a *App) Done() <-chan struct{} { return a.engine.Done() }

// Err returns the error that stopped the App. It is nil while the App runs and after a successful Close. A failure at
// a record is a [*RecordError].
func (a *App) Err() error { return a.engine.Err() }

// Pause stops this instance from processing records and timers until [App.Resume]. The instance keeps its tasks and
// commits the work done so far. To pause an application, pause each of its instances. A restart ends the pause.
func (a *App) Pause() { a.engine.Pause() }

// Resume ends a pause.
func (a *App) Resume() { a.engine.Resume() }

// Paused reports whether the App is paused.
func (a *App) Paused() bool { return a.engine.Paused() }

// State returns the current state of the App.
func (a *App) State() State { return State(a.engine.State()) }

// Progress returns a snapshot of the App's counters and tasks.
func (a *App) Progress() Progress { return progressOf(a.engine.Progress()) }

// Hosts returns the instances of the application and their tasks, as of the last assignment. It omits instances that
// have neither an address nor an instance id, and returns nil before the first assignment. The caller owns the result.
func (a *App) Hosts() []Host {
	view := a.engine.View()
	if view == nil {
		return nil
	}
	var hosts []Host
	for _, known := range view.Hosts {
		hosts = append(hosts, Host{Instance: known.Instance, Address: known.Address, QueryAddress: known.Queries, Tasks: slices.Clone(known.Active)})
	}
	return hosts
}

// A Host is an instance of the application, as the other instances know it.
type Host struct {
	Instance     string   // its Config.InstanceID, or the id in its state directory; "" if it has none
	Address      string   // its Config.Address
	Tasks        []TaskID // its active tasks
	QueryAddress string   // its Config.Queries.Address
}

// NewClient opens a franz-go client for the App's cluster, with [ClientOptions] and then the given options. The caller
// closes it.
func (a *App) NewClient(options ...kgo.Opt) (*kgo.Client, error) {
	client, err := a.client(options...)
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	return client, nil
}
