// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/connect/internal/group"
	"github.com/millrace/millrace/connect/internal/table"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/connectstatus"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Config configures a worker.
type Config struct {
	Brokers       []string  // seed brokers, as host:port. Required, unless ClientOptions set them.
	ClientOptions []kgo.Opt // TLS, SASL or a dialer for the brokers. Default: none.

	// Group names the workers that share their tasks. They keep their state in the topics <Group>-configs,
	// <Group>-offsets and <Group>-status. Default: "millrace-connect".
	Group string
	// ID identifies the worker in its group, and should stay the same across restarts. If two workers have the same ID,
	// the older one fails with [ErrReplaced]. Default: the host name, with a hash of the names in Connectors.
	ID string
	// Plugins are the connectors, transforms, predicates and converters that configs may name. Default: none.
	Plugins Plugins
	// Connectors maps connector names to configs. If it is set, the worker runs exactly these "fixed" connectors, and
	// shares their tasks with the workers that have the same ones. Default: nil, which runs the connectors in the
	// group's config topic. [Worker.Put] changes that topic.
	Connectors map[string]map[string]string

	AtLeastOnce       bool          // sources write without transactions. Default: false.
	ReplicationFactor int16         // used when creating the group's topics. Default: 3, or less on a smaller cluster.
	Session           time.Duration // the session timeout, after which a silent worker loses its tasks. Default: 10s.

	Logger  *slog.Logger          // Default: slog.Default().
	Metrics prometheus.Registerer // Default: no metrics.
}

// ErrReplaced means that another process has started with the worker's [Config].ID.
var ErrReplaced = group.ErrReplaced

// A Worker runs tasks of connectors. Its methods may be called concurrently. It must be closed.
type Worker struct {
	cfg     Config
	log     *slog.Logger
	access  kafkaio.Config
	cluster *kafkaio.Kafka // sources and dead letters write through it
	client  *kgo.Client    // for the worker's own topics, group membership and admin requests

	configs, offsets, statuses *table.Table // the worker's own topics; configs is nil with fixed connectors

	group    string // the group that the worker joins
	catalog  catalog
	metrics  *metrics     // nil if no metrics are registered
	draining atomic.Int32 // number of Drain calls in progress

	changed chan struct{} // capacity 1: wakes supervise, which starts and stops tasks
	claimed chan struct{} // capacity 1: makes the group member check whether to rejoin

	mu      sync.Mutex
	share   group.Share
	runners map[group.Task]*runner

	stop context.CancelCauseFunc
	done chan struct{}
	err  error // set before done is closed
}

// Start creates the group's topics if they are missing, and joins the group. It waits for the brokers until ctx ends;
// ctx bounds only the start. If a config in cfg.Connectors is invalid, the error is a [*ConfigError].
func Start(ctx context.Context, cfg Config) (*Worker, error) {
	access, err := cfg.kafkaConfig()
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	var fixed []*definition
	for _, name := range slices.Sorted(maps.Keys(cfg.Connectors)) {
		fixed = append(fixed, define(cfg.Plugins, name, cfg.Connectors[name]))
	}
	return start(ctx, cfg, access, fixed)
}

// kafkaConfig returns the connection settings for the brokers. The returned Dialer already does TLS, because package
// kafkaio opens its own connections with it.
func (cfg Config) kafkaConfig() (kafkaio.Config, error) {
	probe, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(cfg.Brokers...)}, cfg.ClientOptions...)...)
	if err != nil {
		return kafkaio.Config{}, err
	}
	defer probe.Close()
	return kafkaio.Config{
		Brokers: probe.OptValue(kgo.SeedBrokers).([]string),
		Dialer:  probe.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error)),
		Extra:   append(slices.Clone(cfg.ClientOptions), kgo.DialTLSConfig(nil)),
	}, nil
}

// start runs the fixed connectors if there are any, and otherwise the connectors in the config topic.
func start(ctx context.Context, cfg Config, access kafkaio.Config, fixed []*definition) (*Worker, error) {
	w := &Worker{
		cfg: cfg, access: access, runners: map[group.Task]*runner{},
		changed: make(chan struct{}, 1), claimed: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if err := w.open(ctx, fixed); err != nil {
		w.release()
		return nil, err
	}
	ctx, w.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	go w.run(ctx)
	w.log.Info("connect worker started", "group", w.cfg.Group, "worker", w.cfg.ID, "connectors", len(w.catalog.all()))
	return w, nil
}

func (w *Worker) open(ctx context.Context, fixed []*definition) (err error) {
	var names []string
	for _, d := range fixed {
		if d.err != nil {
			return d.err
		}
		names = append(names, d.name)
	}
	if err := w.cfg.complete(names); err != nil {
		return err
	}
	if w.log, w.group = w.cfg.Logger, w.cfg.Group; len(w.cfg.Connectors) > 0 {
		w.group = connectstatus.FixedGroup(w.cfg.Group, names[0])
	}
	w.access.Group, w.access.Log, w.access.OnUnreachable = w.cfg.Group, w.log, w.onUnreachable
	w.access.Transactions, w.access.TransactionTimeout = !w.cfg.AtLeastOnce, time.Minute
	w.access.NoAutoCreate = true // a broker would recreate a deleted worker topic without compaction
	// The client remembers for MetadataMinAge that a topic is missing. Keep that time short, because the worker creates
	// a missing topic right away.
	w.access.Extra = append([]kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond)}, w.access.Extra...)
	if w.cluster, err = kafkaio.Open(w.access); err != nil {
		return err
	}
	if w.client, err = w.newClient(kgo.ProducerLinger(0)); err != nil {
		return err
	}
	w.offsets, w.statuses = table.New(w.client, w.cfg.Group+"-offsets"), table.New(w.client, connectstatus.Topic(w.cfg.Group))
	tables := []*table.Table{w.offsets, w.statuses}
	if w.cfg.Connectors == nil && fixed == nil {
		w.configs = table.New(w.client, w.cfg.Group+"-configs")
		tables = append(tables, w.configs)
	}
	if err := table.Create(ctx, w.cluster, w.cfg.ReplicationFactor, tables...); err != nil {
		return err
	}
	w.catalog.open(fixed)
	if err := w.refresh(ctx); err != nil {
		return err
	}
	if err := w.retractFinished(ctx); err != nil || w.cfg.Metrics == nil {
		return err
	}
	m := newMetrics(w.cfg.Group)
	m.worker.Store(w)
	if err = w.cfg.Metrics.Register(m); err == nil {
		w.metrics = m
	}
	return err
}

func (cfg *Config) complete(fixed []string) error {
	cfg.Group, cfg.Session = cmp.Or(cfg.Group, "millrace-connect"), cmp.Or(cfg.Session, 10*time.Second)
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	if err := topicdef.CheckName(cfg.Group + "-configs"); err != nil {
		return fmt.Errorf("group %q is used as a prefix of topic names: %w", cfg.Group, err)
	}
	if cfg.ID != "" {
		return nil
	}
	host, err := os.Hostname()
	if cfg.ID = host; len(fixed) > 0 {
		cfg.ID = fmt.Sprintf("%s-%08x", host, uint32(xxhash.Sum64String(strings.Join(fixed, "\n"))))
	}
	return err
}

func (w *Worker) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	return w.cluster.NewClient(append([]kgo.Opt{kgo.DisableClientMetrics()}, opts...)...)
}

func (w *Worker) onUnreachable(cause error) {
	if cause != nil {
		w.log.Warn("connectors wait for a broker", "err", cause)
	}
}

// watchTopics returns an error if any of the worker's topics is deleted, for example by the restart of an in-memory
// broker. A topic must be missing in several checks in a row, because a broker that has just started may briefly not
// know the topics.
func (w *Worker) watchTopics(ctx context.Context) error {
	const interval, patience = time.Second, 5
	names := []string{w.offsets.Topic, w.statuses.Topic}
	if w.configs != nil {
		names = append(names, w.configs.Topic)
	}
	known := map[string]kafkaio.Topic{}
	var lost []error
	for missed := 0; missed < patience; {
		if found, err := w.cluster.Topics(ctx, names...); err == nil {
			lost = nil
			for _, name := range names {
				if now, ok := found[name]; !ok || known[name].Partitions > 0 && now.ID != known[name].ID {
					lost = append(lost, fmt.Errorf("topic %s: %w", name, errStateLost))
				} else {
					known[name] = now
				}
			}
			if missed++; lost == nil {
				missed = 0
			}
		}
		if backoff.Sleep(ctx, interval) != nil {
			return nil
		}
	}
	return errors.Join(lost...)
}

var errStateLost = errors.New("it was deleted, or this is another cluster: a new worker would begin without its records")

// ownTopics returns the worker's internal topics, which a sink's "topics.regex" never matches.
func (w *Worker) ownTopics() []string {
	return []string{w.cfg.Group + "-configs", w.offsets.Topic, w.statuses.Topic}
}

// shutdownTimeout bounds each phase of a shutdown: a task's last commit, and leaving a group.
const shutdownTimeout = 10 * time.Second

// run is the worker's main goroutine. It keeps the worker in the group until the worker's tasks have stopped.
func (w *Worker) run(ctx context.Context) {
	defer close(w.done)
	member := &group.Member{
		Client: w.client, Group: w.group, Worker: w.cfg.ID, Session: w.cfg.Session, Log: w.log,
		Claim: w.claim, Joining: w.refreshWithTimeout, Told: w.setShare, Wake: w.claimed,
	}
	inGroup, leave := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { w.stop(member.Run(inGroup)) })
	wg.Go(func() { w.stop(w.watchTopics(ctx)) })
	wg.Go(func() { w.followConfigs(ctx) })
	w.supervise(ctx)
	leave()
	wg.Wait()
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		w.err = cause
		w.log.Error("the connect worker has failed", "err", w.err)
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout/2)
	defer cancel()
	if w.err == nil && w.client.Flush(last) == nil { // flushes the final statuses
		member.Leave(last)
	}
	w.release()
}

func (w *Worker) release() {
	if w.metrics != nil {
		w.cfg.Metrics.Unregister(w.metrics)
	}
	if w.client != nil {
		w.client.Close()
	}
	if w.cluster != nil {
		w.cluster.Close()
	}
}

// ID returns the worker's id in its group.
func (w *Worker) ID() string { return w.cfg.ID }

// Plugins returns the plugins in the worker's [Config].
func (w *Worker) Plugins() Plugins { return w.cfg.Plugins }

// ClusterID returns the id of the Kafka cluster.
func (w *Worker) ClusterID(ctx context.Context) (string, error) { return w.cluster.ID(ctx) }

// Done returns a channel that is closed when the worker has been closed or has failed, and its tasks have ended. A
// failed task does not fail the worker.
func (w *Worker) Done() <-chan struct{} { return w.done }

// Err returns the error that stopped the worker, or nil.
func (w *Worker) Err() error {
	select {
	case <-w.done:
		return w.err
	default:
		return nil
	}
}

// Ready returns an error unless the worker is a member of its group.
func (w *Worker) Ready() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.share.Workers) == 0 {
		return cmp.Or(w.Err(), errors.New("the worker is not a member of its group: it is starting, or waiting for a broker"))
	}
	return w.Err()
}

// Close lets the tasks commit, leaves the group, and returns the worker's error, if any. A second call also waits for
// the shutdown.
func (w *Worker) Close() error {
	w.stop(context.Canceled)
	<-w.done
	return w.err
}

// signal wakes the receiver of a channel with capacity 1.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
