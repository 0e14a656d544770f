// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/peer"
	"github.com/millrace/millrace/internal/engine/takeover"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/plan"
)

// An App is a running instance of a topology: a member of the group that is
// called as the application, working on the tasks that the group gives it. Its
// methods may be called concurrently.
type App struct {
	id      string // of the application
	app     *engine.App
	queries Queries
	peers   *http.Client
	client  watchdog.Opener

	connectors connectors // nil: none

	mu      sync.Mutex
	beside  context.Context // of what runs for package query
	stop    context.CancelFunc
	running sync.WaitGroup
}

// Start runs t and returns at once: brokers that are away are waited for. The end
// of ctx closes the App, within 30 seconds. What is wrong with the topology or
// the configuration, and a folder of Stores in use by another process
// ([ErrInUse]), is answered here; what fails later ends the App: see Err.
func Start(ctx context.Context, t *Topology, cfg Config) (*App, error) {
	p, err := t.graph.Build()
	if err != nil {
		return nil, fmt.Errorf("topology %s:\n%w", t.ApplicationID(), err)
	}
	t.graph.Run()
	config, peers := cfg.runtime(), cfg.Queries.client()
	config.Peers = peer.Client{App: p.App, Token: cfg.Queries.Token, TLS: cfg.Queries.TLS != nil, HTTP: peers}
	attached, _ := t.graph.Connectors.(connectors)
	if attached != nil {
		config.Provide = attached.CreateTopics
	}
	app, err := engine.Start(ctx, p, config)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", t.ApplicationID(), err)
	}
	a := &App{id: t.ApplicationID(), app: app, queries: cfg.Queries, peers: peers, client: watchdog.Clients(nil, ClientOptions(cfg)...)}
	a.beside, a.stop = context.WithCancel(context.Background())
	if a.connectors = attached; attached != nil {
		a.runConnectors(cfg)
	}
	return a, nil
}

// Close commits what is processed, hands the tasks back, leaves the group unless
// Config.StayOnClose is set, and waits for the end. When ctx ends before, the
// rest is dropped and processed again by whoever takes the tasks over. A second
// call waits as well.
func (a *App) Close(ctx context.Context) error {
	defer a.peers.CloseIdleConnections()
	defer a.endBeside()
	return a.app.Close(ctx)
}

// Done is closed when the App is closed or has failed, and holds nothing any more.
func (a *App) Done() <-chan struct{} { return a.app.Done() }

// Err is what the App failed with, nil while it runs and after a Close. A failure
// at a record is a [*RecordError].
func (a *App) Err() error { return a.app.Err() }

// Pause has this instance process nothing until [App.Resume]: neither records nor timers. It
// keeps its tasks, and commits what it has processed. To pause an application, pause each of
// its instances. A pause ends with the App.
func (a *App) Pause() { a.app.Pause() }

// Resume ends a [App.Pause].
func (a *App) Resume() { a.app.Resume() }

// Paused reports whether the App is paused.
func (a *App) Paused() bool { return a.app.Paused() }

// State is what the App is doing.
func (a *App) State() State { return a.app.State() }

// Progress is how far the App is, at this moment.
func (a *App) Progress() Progress { return a.app.Progress() }

// Hosts says which instance runs which tasks, as the leader of the group told it with the
// last assignment; instances with neither an address nor a fixed id are left out.
// There are none before the first assignment. The caller owns what he gets.
func (a *App) Hosts() []Host {
	view := a.app.View()
	if view == nil {
		return nil
	}
	var hosts []Host
	for _, known := range view.Hosts {
		hosts = append(hosts, Host{Instance: known.Instance, Address: known.Address, QueryAddress: known.Queries, Tasks: slices.Clone(known.Active)})
	}
	return hosts
}

// A Host is an instance as all instances know it.
type Host struct {
	Instance string // Config.InstanceID, or the id that its folder keeps; "" if it has none
	Address  string // Config.Address
	Tasks    []TaskID
	// QueryAddress is that of Config.Queries.
	QueryAddress string
}

// A TaskID names a task: the sub-topology, by the topic of its first source, and the
// partition of its inputs.
type TaskID = assign.TaskID

// ErrFenced says that another instance has taken this one's place in the group, under the
// same Config.InstanceID.
var ErrFenced = kafkaio.ErrFenced

// ErrInUse says that another process works in the same folder of stores.
var ErrInUse = engine.ErrInUse

// ErrNotCommitted says that a source that begins only where its group has committed
// has found no committed offset.
var ErrNotCommitted = engine.ErrNotCommitted

// ErrInputDeleted says that records of a source topic were deleted before the application had read them.
// See Config.SkipDeletedInput.
var ErrInputDeleted = engine.ErrInputDeleted

// ErrExpiredResult says that a result is older than the retention of its topic, on a cluster that would delete it at once.
// See Config.WriteExpiredResults.
var ErrExpiredResult = task.ErrExpiredResult

// ErrOffsetsLost says that an application has state, but that its group's committed offsets are lost,
// and that the state does not tell where it stands: it was written by a version that did not note it.
var ErrOffsetsLost = engine.ErrOffsetsLost

// ErrTakeOver says that Kafka Streams has run the application so far, and that the topology would lose or misread some of
// its state. The text lists the causes. Java can go on.
var ErrTakeOver = takeover.ErrRefused

// TakeOverProgress is how far the take-over of a Kafka Streams application is.
type TakeOverProgress = takeover.Progress

// ErrTopicDeleted says that a topic that the application reads by its name, or made for itself, was deleted
// while it ran. A topic that matches a pattern may be: the rest goes on.
var ErrTopicDeleted = engine.ErrTopicDeleted

// A RecordError says at which record, by topic, partition and offset, and in which
// step the processing ended.
type RecordError = task.RecordError

// A StoreChangedError says that a store in the topology has another kind or other
// encodings than the one that was written: which store, why, and what can be done.
type StoreChangedError = engine.StoreChangedError

// A PanicError is a panic of a function of the program, in a [RecordError].
type PanicError = task.PanicError

// A Stage is what was being done with a record when it failed.
type Stage = plan.Stage

// The stages of a record.
const (
	Decoding   = plan.Decoding
	Processing = plan.Processing
	Producing  = plan.Producing
)

// A State is what an App is doing.
type State = engine.State

// The states of an App. Restoring stores is part of Rebalancing.
const (
	Created          = engine.Created
	WaitingForBroker = engine.WaitingForBroker
	Rebalancing      = engine.Rebalancing
	Running          = engine.Running
	Closing          = engine.Closing
	Closed           = engine.Closed
	Failed           = engine.Failed
)

// Progress is how far an App is: its state, its tasks, their inputs and restores.
type Progress = engine.Progress

// WatermarkProgress is how far the writers of a repartition topic are in event time, and which input holds them back.
type WatermarkProgress = engine.WatermarkProgress

// TaskProgress is how far a task is.
type TaskProgress = engine.TaskProgress

// CallUse is what a step such as MapValuesAsync has done in a task.
type CallUse = task.CallUse

// StandbyProgress is how far the copy of a task's state is that an instance keeps while another one runs the task.
type StandbyProgress = engine.StandbyProgress

// StepTime is how long records have taken in a step, estimated from a sample.
type StepTime = task.StepTime

// A Drop says where records were dropped, and for which reason.
type Drop = task.Drop

// MemoryUse is what an App takes of its Config.MemoryLimit.
type MemoryUse = engine.MemoryUse

// QueryUse is what queries keep open on an instance, and how often they had something committed.
type QueryUse = engine.QueryUse

// A Stall is a time in which tasks have input and commit nothing.
type Stall = engine.Stall

// InputProgress is how far an input of a task is.
type InputProgress = engine.InputProgress

// ClientOptions are the options of a franz-go client for the cluster of cfg, with
// the same way to it, the same security and the options of cfg.Client. The client
// reads committed records only, unless a later option says otherwise.
func ClientOptions(cfg Config) []kgo.Opt {
	return append([]kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}, cfg.link().ClientOptions()...)
}

func (c Config) link() kafkaio.Config {
	return kafkaio.Config{
		Brokers: c.Brokers, ClientID: c.ClientID, TLS: c.TLS, SASL: clientconfig.SASL(c.SASL),
		Dialer: c.Dial, Log: c.Logger, Extra: c.Client, MaxRecordBytes: c.MaxRecordBytes,
	}
}

func (c Config) runtime() engine.Config {
	lc := c.link()
	all, partition := engine.FetchBytes(c.MemoryLimit)
	lc.Extra = append([]kgo.Opt{kgo.FetchMaxBytes(all), kgo.FetchMaxPartitionBytes(partition)}, lc.Extra...)
	return engine.Config{
		Link: lc, Stores: c.Stores, Workers: c.Workers, Guarantee: c.Guarantee, Rescalable: true,
		CommitInterval: c.CommitInterval, OpenBytes: c.OpenBytes, MemoryLimit: c.MemoryLimit, Replication: c.ReplicationFactor,
		SessionTimeout: c.SessionTimeout, Instance: c.InstanceID, Stay: c.StayOnClose, Address: c.Address, QueryAddress: c.Queries.Address, TopicsInterval: c.TopicsInterval,
		MaxTaskIdle: c.MaxTaskIdle, SourceIdleness: c.SourceIdleness, EmitInterval: c.EmitInterval, MaxAhead: c.MaxAhead, Policies: c.Policies(), Trace: c.Trace,
		Interceptors: slices.Clone(c.Interceptors),
		OnFailure:    c.OnFailure, OnStoreChange: c.OnStoreChange, SkipDeletedInput: c.SkipDeletedInput, WriteExpiredResults: c.WriteExpiredResults,
		Standbys: c.Standbys, Rack: c.Rack, Warmups: c.Warmups, AcceptableLag: c.AcceptableLag,
		Listener: c.Listener, Log: c.Logger, TakeOverWithout: slices.Clone(c.TakeOverWithout),
	}
}
