// SPDX-License-Identifier: Apache-2.0

// Package millrace runs a topology together with everything it needs: the bundled broker in the same process or an
// external Kafka cluster, state stores in a directory, and the topics. [Main] is a whole program. Use [Run] in a
// program with its own flags, and [Start] in a service that does other work too.
package millrace

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/app/monitor"
	"github.com/millrace/millrace/internal/app/version"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

// Config configures where a topology runs. A field with its zero value has the default that its comment states. Under
// [Main], Data, Listen and HTTP instead default to the defaults of --data, --listen and --http.
type Config struct {
	// Brokers are the host:port addresses of a Kafka cluster. Default: the bundled broker runs in this process.
	Brokers []string
	// Data is the data directory, with the bundled broker's logs in <Data>/broker and the stores in <Data>/state. Only
	// one process at a time can use it. Default: everything is kept in memory and lost on exit.
	Data string
	// Listen is the host:port at which other programs reach the bundled broker. Default: only this process can use the
	// broker.
	Listen string
	// Partitions is the partition count with which the topology's missing input and output topics are created. Default:
	// 4 on the bundled broker; on an external cluster, missing topics are not created.
	Partitions int32
	// Metrics is the host:port that serves Prometheus metrics at /metrics, and the probes /healthz and /readyz. /readyz
	// returns 503 until all tasks run. An address without a host means the loopback interface. Default: none.
	Metrics string
	// Control enables POST /pause and POST /resume at the Metrics address, and imports and the replay of dead
	// letters at the HTTP address. Anyone who can reach these addresses can use them. Default: disabled.
	Control bool
	// HTTP is the host:port that serves the console, the JSON API, queries from the other instances, and the metrics
	// and probes. An address without a host means the loopback interface. Engine.Queries sets the token, the TLS client
	// configuration, and the advertised address if it differs. Default: none.
	HTTP string
	// HTTPTLS is the server configuration that encrypts the HTTP address. Default: plain HTTP.
	HTTPTLS *tls.Config
	// OnStart gives a program that calls [MainWith] or [Run] its running instance, for endpoints ([Instance.Handle]) and
	// other work of its own. It runs in its own goroutine, and may return at once or when ctx ends, which is at the
	// start of the shutdown. The instance keeps running until OnStart has returned, for at most 10 s. An error shuts the
	// instance down, and is returned by [Instance.Close]. Runs over files and trials do not call it. Default: none.
	OnStart func(ctx context.Context, in *Instance) error
	// httpOrFree falls back to any free port if the port of HTTP is in use.
	httpOrFree bool
	// Engine has all other settings. Start fills in Engine.Brokers and Engine.Dial, and Engine.Stores if that is nil.
	// With the bundled broker and at-least-once, Engine.CommitInterval defaults to 1 s. Default: the defaults of
	// processor.Config.
	Engine processor.Config
}

// An Instance is a running topology, with its bundled broker, stores and HTTP servers.
type Instance struct {
	App    *processor.App
	broker *broker.Broker                  // nil on an external cluster
	stores state.Backend                   // nil if the caller passed Engine.Stores
	server *monitor.Server                 // at Config.Metrics
	http   *monitor.Server                 // at Config.HTTP
	ready  atomic.Pointer[processor.App]   // App, once it has started
	pages  atomic.Pointer[console.Console] // the console, once it has started
	client watchdog.Opener
	guests *guests
	tables []string // the topics that are created compacted
	// control is Config.Control.
	control bool
	log     *slog.Logger
	closed  bool
}

// Start starts the broker and the servers that cfg asks for, creates missing topics, and runs t. If it has topics to
// create, it waits for unreachable brokers until ctx ends. After an error nothing is left running. Cancelling ctx later
// closes the application, as with [processor.Start].
func Start(ctx context.Context, t *processor.Topology, cfg Config) (*Instance, error) {
	if err := t.Check(); err != nil {
		return nil, err
	}
	// The application outlives ctx until the program's own code has stopped, so that this code can still query it.
	running, stopApp := context.WithCancel(context.WithoutCancel(ctx))
	i := &Instance{tables: plan.TableTopics(plan.GraphOf(t).Nodes), guests: newGuests(running, stopApp)}
	if err := i.start(ctx, running, t, cfg); err != nil {
		return nil, errors.Join(err, i.Close(ctx))
	}
	if cfg.OnStart != nil {
		i.guests.run(func(ctx context.Context) error { return cfg.OnStart(ctx, i) })
	}
	i.guests.stopWith(ctx)
	return i, nil
}

// start does the work of Start. ctx bounds the start, and the end of running closes the application.
func (i *Instance) start(ctx, running context.Context, t *processor.Topology, cfg Config) error {
	engine := cfg.Engine
	engine.Brokers = cfg.Brokers
	if engine.Logger == nil {
		engine.Logger = slog.Default()
	}
	i.log = engine.Logger
	var err error
	registry, err := i.listen(cfg, &engine.Queries)
	if err != nil {
		return err
	}
	if len(cfg.Brokers) == 0 {
		if err := i.startBroker(ctx, cfg, engine.Logger, registry); err != nil {
			return err
		}
		engine.Brokers, engine.Dial = i.broker.Bootstrap(), i.broker.Dial
		if cfg.Partitions == 0 {
			cfg.Partitions = 4
		}
		if engine.CommitInterval == 0 && engine.Guarantee == processor.AtLeastOnce {
			engine.CommitInterval = time.Second
		}
	}
	i.client = watchdog.Clients(nil, processor.ClientOptions(engine)...)
	if cfg.Partitions > 0 {
		if err := i.createTopics(ctx, t, plan.PoliciesOf(&engine.OnDecodeError, &engine.OnProcessError, &engine.OnProduceError), cfg.Partitions); err != nil {
			return err
		}
	}
	if engine.Stores == nil {
		i.stores = Stores(cfg.Data)
		engine.Stores = i.stores
	}
	if i.App, err = processor.Start(running, t, engine); err != nil {
		return err
	}
	if registry != nil {
		registry.MustRegister(i.App.Collector())
	}
	i.ready.Store(i.App)
	if err := i.startConsole(registry); err != nil {
		return err
	}
	i.logStart(t, cfg, engine)
	return nil
}

// logStart logs the addresses and directories in use.
func (i *Instance) logStart(t *processor.Topology, cfg Config, engine processor.Config) {
	where := []any{"app", t.ApplicationID()}
	if i.broker == nil {
		where = append(where, "brokers", strings.Join(cfg.Brokers, ","))
	} else {
		where = append(where, "brokers", "in this process")
		if cfg.Listen != "" {
			where = append(where, "listen", i.broker.ListenAddr())
		}
	}
	where = append(where, "guarantee", engine.Guarantee.String(), "stores", engine.Stores.String())
	if dir := engine.Stores.Dir(); dir != "" {
		where = append(where, "folder", dir)
	}
	if i.stores != nil && cfg.Data != "" && !withRocksDB {
		where = append(where, "because", "built without RocksDB")
	}
	if i.server != nil {
		where = append(where, "metrics", "http://"+i.server.Addr()+"/metrics")
	}
	if i.http != nil {
		where = append(where, "console", i.ConsoleURL())
	}
	i.log.Info("started", append(where, "version", version.Line())...)
}

// healthy returns an error if the program has failed and should be restarted.
func (i *Instance) healthy() error {
	if a := i.ready.Load(); a != nil {
		return a.Err()
	}
	return nil
}

// isReady returns an error that says what the program is waiting for.
func (i *Instance) isReady() error {
	a := i.ready.Load()
	if a == nil {
		return errors.New("starting")
	}
	if s := a.State(); s != processor.Running {
		return errors.New(s.String())
	}
	if stall := instance.Of(a).Engine.Stall(); stall != nil {
		return errors.New(stall.String())
	}
	return nil
}

// command returns a handler that calls the function do with the App. The handler fails while the App is starting.
func (i *Instance) command(do func(*processor.App)) func() error {
	return func() error {
		a := i.ready.Load()
		if a == nil {
			return errors.New("starting")
		}
		do(a)
		return nil
	}
}

func (i *Instance) startBroker(ctx context.Context, cfg Config, log *slog.Logger, registry prometheus.Registerer) error {
	b := broker.Config{Listen: cfg.Listen, Logger: log, Metrics: registry}
	if cfg.Data != "" {
		b.Dir = filepath.Join(cfg.Data, "broker")
	}
	var err error
	if i.broker, err = broker.Open(ctx, b); err != nil {
		return fmt.Errorf("start the bundled broker: %w", err)
	}
	return nil
}

// Stores returns the state backend that Start uses for a data directory: RocksDB in <data>/state if the program was
// built with it, and otherwise Pebble. If data is "", state is kept in memory.
func Stores(data string) state.Backend {
	if data == "" {
		return state.Memory()
	}
	return diskStores(filepath.Join(data, "state"))
}

// NewClient opens a franz-go client for the topology's brokers, with the same security settings. It reads only
// committed records. Its requests wait for unreachable brokers until their context ends. The caller closes it.
func (i *Instance) NewClient(options ...kgo.Opt) (*kgo.Client, error) {
	client, err := i.client(options...)
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	return client, nil
}

// BrokerAddr returns the address of the bundled broker, or "" if it does not listen.
func (i *Instance) BrokerAddr() string {
	if i.broker == nil {
		return ""
	}
	return i.broker.Addr()
}

// ConsoleURL returns the URL of the console, or "" without Config.HTTP.
func (i *Instance) ConsoleURL() string {
	if i.http == nil {
		return ""
	}
	return i.http.URL()
}

// Close ends the requests to [Instance.Handle] and Config.OnStart, commits and stops the topology, and then closes the
// stores and the bundled broker. ctx bounds the waits. Close returns all errors, joined. A second call does nothing.
// App.Err can still be called afterwards.
func (i *Instance) Close(ctx context.Context) error {
	if i.closed {
		return nil
	}
	i.closed = true
	defer i.guests.release()
	errs := []error{i.guests.stop(ctx)}
	if c := i.pages.Load(); c != nil {
		c.Close()
	}
	if i.App != nil {
		errs = append(errs, i.App.Close(ctx))
	}
	if i.stores != nil {
		errs = append(errs, i.stores.Close())
	}
	if i.broker != nil {
		errs = append(errs, i.broker.Close())
	}
	i.broker = nil
	return errors.Join(append(errs, i.server.Close(), i.http.Close())...)
}
