// SPDX-License-Identifier: Apache-2.0

// Package millrace runs a topology with all that it needs around it: the bundled
// broker in the same process, or a Kafka cluster elsewhere; stores in a folder;
// the topics. [Main] is a whole program, [Run] is for one with flags of its own,
// [Start] for one that does other work beside.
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
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

// Config says where a topology runs. The zero value of a field means the
// default in its comment.
type Config struct {
	// Brokers are addresses, host:port, of a Kafka cluster. Without any the
	// bundled broker runs in this process.
	Brokers []string
	// Data is the folder of all that lasts: the bundled broker's logs in
	// <Data>/broker, the stores in <Data>/state. It belongs to one process at a
	// time. "": everything is kept in memory and gone at the end.
	Data string
	// Listen is the address, host:port, at which other programs reach the bundled
	// broker. "": none do, this process alone uses it.
	Listen string
	// Partitions is the number of partitions of the topology's own topics where
	// they do not exist and are made: 4 on the bundled broker. On other brokers
	// they are made only if this is set.
	Partitions int32
	// Metrics is the address, host:port, at which the program answers /metrics in the
	// format of Prometheus, /healthz, and /readyz, which is 503 until all its tasks run.
	// Without a host it is one of the loopback interface. "": nowhere.
	Metrics string
	// Control has Metrics take commands as well: POST /pause and POST /resume, which do as
	// [processor.App.Pause] and [processor.App.Resume]. At HTTP dead letters can be replayed then. Whoever reaches the
	// addresses can use them.
	Control bool
	// HTTP is the address, host:port, of the console, of the JSON API, and of the questions that the instances of the
	// application ask each other, with what Metrics answers: see packages console and query. Without a host it is one of
	// the loopback interface. Engine.Queries has the token, how other instances are asked by TLS, and the address that they
	// are told, if it is another one. "": nowhere.
	HTTP string
	// HTTPTLS encrypts HTTP. Nil: it is not encrypted.
	HTTPTLS *tls.Config
	// httpOrFree takes any free port where that of HTTP is in use.
	httpOrFree bool
	// Engine is the rest. Brokers, Dial and, if nil, Stores are filled in. With the bundled
	// broker, to which a commit costs little, the default of CommitInterval under at-least-once is 1 s.
	Engine processor.Config
}

// An Instance is a running topology with its surroundings.
type Instance struct {
	App    *processor.App
	broker *broker.Broker                  // nil if it runs on other brokers
	stores state.Backend                   // nil if the caller brought his own
	server *monitor.Server                 // at Config.Metrics
	http   *monitor.Server                 // at Config.HTTP
	ready  atomic.Pointer[processor.App]   // App, once it has started
	pages  atomic.Pointer[console.Console] // answer at Config.HTTP, likewise
	client watchdog.Opener
	tables []string // the topics that are created compacted
	// control is Config.Control.
	control bool
	log     *slog.Logger
	closed  bool
}

// Start starts what cfg asks for, makes missing topics and runs t. It waits for
// brokers elsewhere as long as ctx allows. An error leaves nothing running. The end
// of ctx closes the application later, too, as with [processor.Start].
func Start(ctx context.Context, t *processor.Topology, cfg Config) (*Instance, error) {
	if err := t.Check(); err != nil {
		return nil, err
	}
	i := &Instance{tables: plan.TableTopics(t.Graph().Nodes)}
	if err := i.start(ctx, t, cfg); err != nil {
		return nil, errors.Join(err, i.Close(ctx))
	}
	return i, nil
}

func (i *Instance) start(ctx context.Context, t *processor.Topology, cfg Config) error {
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
		if err := i.createTopics(ctx, t, engine.Policies(), cfg.Partitions); err != nil {
			return err
		}
	}
	if engine.Stores == nil {
		i.stores = Stores(cfg.Data)
		engine.Stores = i.stores
	}
	if i.App, err = processor.Start(ctx, t, engine); err != nil {
		return err
	}
	if registry != nil {
		registry.MustRegister(i.App.Collector())
	}
	i.ready.Store(i.App)
	if err := i.startAnswering(registry); err != nil {
		return err
	}
	i.tellWhere(t, cfg, engine)
	return nil
}

// tellWhere logs where everything is.
func (i *Instance) tellWhere(t *processor.Topology, cfg Config, engine processor.Config) {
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

// healthy says why the program should be started again.
func (i *Instance) healthy() error {
	if a := i.ready.Load(); a != nil {
		return a.Err()
	}
	return nil
}

// isReady says what the program waits for.
func (i *Instance) isReady() error {
	a := i.ready.Load()
	if a == nil {
		return errors.New("starting")
	}
	if s := a.State(); s != processor.Running {
		return errors.New(s.String())
	}
	if stall := a.Engine().Stall(); stall != nil {
		return errors.New(stall.String())
	}
	return nil
}

// command is an order to the application, refused before it has started.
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

// Stores is the backend that Start takes: RocksDB under <data>/state where this
// program was built with it, else Pebble; in memory if data is "".
func Stores(data string) state.Backend {
	if data == "" {
		return state.Memory()
	}
	return diskStores(filepath.Join(data, "state"))
}

// NewClient opens a franz-go client of the brokers that the topology runs on,
// with its security. It reads committed records only. Its requests wait for brokers that are away for as long as
// their context allows. The caller closes it.
func (i *Instance) NewClient(options ...kgo.Opt) (*kgo.Client, error) {
	client, err := i.client(options...)
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	return client, nil
}

// BrokerAddr is the address at which the bundled broker listens, "" if it does not.
func (i *Instance) BrokerAddr() string {
	if i.broker == nil {
		return ""
	}
	return i.broker.Addr()
}

// ConsoleURL is where a browser finds the console, "" without Config.HTTP.
func (i *Instance) ConsoleURL() string {
	if i.http == nil {
		return ""
	}
	return i.http.URL()
}

// Close commits and ends the topology, within the bound of ctx, then the stores
// and the bundled broker. It returns the first failure. A second call does nothing.
// App can still be asked how it ended.
func (i *Instance) Close(ctx context.Context) error {
	if i.closed {
		return nil
	}
	i.closed = true
	var errs []error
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
