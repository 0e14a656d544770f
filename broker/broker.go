// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/broker/internal/acls"
	"github.com/millrace/millrace/broker/internal/cleaner"
	"github.com/millrace/millrace/broker/internal/clientmetrics"
	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/handler"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/mirror"
	"github.com/millrace/millrace/broker/internal/quota"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/share"
	"github.com/millrace/millrace/broker/internal/statelog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/sys/vnet"
)

// ErrLocked means that another broker, in this process or another, has the data directory open.
var ErrLocked = errors.New("data directory is in use by another broker")

// A Broker is one running node. Its methods are safe for concurrent use.
type Broker struct {
	cfg        Config
	log        *slog.Logger
	lock       io.Closer   // the lock on the data directory
	cluster    *membership // nil: a single broker
	meta       *meta.Store
	acls       *acls.Store
	topics     *topics.Registry
	groups     *group.Coordinator
	shares     *share.Coordinator
	txns       *statelog.Transactions
	stateLogs  *statelog.Store
	auth       *handler.Authorizer
	handler    *handler.Handler
	mirror     *mirror.Manager
	telemetry  *clientmetrics.Receiver
	watchers   configWatchers
	ids        *topics.ProducerIDs
	server     *server.Server
	quotas     *quota.Manager
	metrics    *brokerMetrics
	registered prometheus.Collector // the collector that is registered with Config.Metrics, or nil

	local     *vnet.Listener
	listeners []openListener
	advertise string // host:port

	cancel  context.CancelFunc // stops the goroutines that Open has started
	closing atomic.Bool
	wg      sync.WaitGroup
	once    sync.Once
	err     error // result of Close
}

// Open opens the data directory, recovers its logs and starts serving. Clients can connect when it returns. ctx bounds
// only the opening. The caller must close the broker. Open fails with [ErrLocked] if the directory is in use.
//
// In a cluster, Open waits for a majority of the brokers, and in a new cluster for all of them, so open them
// concurrently.
func Open(ctx context.Context, cfg Config) (*Broker, error) {
	start := time.Now()
	cfg, err := cfg.withDefaults(ctx)
	if err != nil {
		return nil, err
	}
	b := &Broker{cfg: cfg, log: cfg.Logger, quotas: quota.New(cfg.Logger), metrics: newBrokerMetrics()}
	b.server = b.newServer()
	serving, cancel := context.WithCancel(context.Background())
	b.cancel = cancel
	if err := b.open(ctx, serving); err != nil {
		return nil, errors.Join(fmt.Errorf("open broker: %w", err), b.Close())
	}
	b.log.Info("broker is ready", "addr", b.advertise, "dir", cfg.dirForLog(), "topics", len(b.topics.All()), "took", time.Since(start))
	return b, nil
}

func (b *Broker) newServer() *server.Server {
	cfg := &b.cfg
	return server.New(server.Config{
		Handler: b.handle, Quotas: b.quotas, Logger: cfg.Logger, Accepted: &b.metrics.accepted, Refused: &b.metrics.rejected,
		IdleTimeout: cfg.IdleTimeout, RequestTimeout: cfg.RequestTimeout, RequestMaxBytes: cfg.RequestMaxBytes,
		RequestMemory: cfg.RequestMemory, FailureDelay: cfg.FailedLoginDelay, MaxConnections: cfg.MaxConnections,
	})
}

// open does the I/O of Open. The goroutines that it starts run until the context named serving is canceled.
func (b *Broker) open(ctx, serving context.Context) (err error) {
	if err := b.lockDir(); err != nil {
		return err
	}
	if b.cfg.Cluster.enabled() {
		err = b.join(ctx)
	} else {
		b.meta, err = meta.Open(b.cfg.fs, b.cfg.Dir, b.cfg.now(), b.log)
	}
	if err != nil {
		return err
	}
	if b.topics, err = topics.Open(ctx, b.topicsConfig()); err != nil {
		return err
	}
	b.openACLs()
	b.stateLogs = b.newStateLogs()
	b.ids = topics.NewProducerIDs(b.meta)
	if err := b.startGroups(ctx, serving); err != nil {
		return err
	}
	if err := b.startShares(ctx, serving); err != nil {
		return err
	}
	if err := b.startTransactions(ctx, serving); err != nil {
		return err
	}
	if err := b.listen(ctx, serving); err != nil {
		return err
	}
	b.topics.Configs.SetStatic(b.cfg.static()) // again, because the advertised address is known only after listen
	b.limitConnections(serving)
	b.startTelemetry()
	c := cleaner.New(b.topics, cleaner.Config{RetentionInterval: b.cfg.RetentionCheckInterval, Logger: b.log})
	b.watchConfigs(c.Configure)
	b.metrics.collectors = append(b.metrics.collectors, c.Collectors()...)
	b.startQuotas()
	if b.cluster != nil {
		b.startReplicas()
	}
	if err := b.newMirror(); err != nil {
		return err
	}
	b.handler = b.newHandler()
	if err := b.registerMetrics(); err != nil {
		return err
	}
	b.wg.Go(func() { c.RunRetention(serving) })
	b.wg.Go(func() { c.Run(serving) })
	if b.cluster != nil {
		if err := b.serveCluster(ctx, serving); err != nil {
			return err
		}
	}
	for _, l := range b.listeners {
		b.wg.Go(func() { b.server.Serve(serving, l.Listener, l.socket) })
	}
	b.mirror.Prepare(ctx)
	b.wg.Go(func() { b.mirror.Run(serving) })
	return nil
}

// lockDir creates and locks the data directory, and checks that it suits this broker.
func (b *Broker) lockDir() (err error) {
	if err := mkdirDurable(b.cfg.fs, b.cfg.Dir); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	b.lock, err = b.cfg.fs.Lock(filepath.Join(b.cfg.Dir, "lock"))
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%s: %w", b.cfg.Dir, ErrLocked)
	}
	if err != nil {
		return fmt.Errorf("lock data directory: %w", err)
	}
	if err := checkNotKafkaDir(&b.cfg); err != nil {
		return err
	}
	return topics.CheckDir(b.cfg.fs, b.cfg.Dir, b.cfg.Cluster.enabled())
}

func (b *Broker) newStateLogs() *statelog.Store {
	s := &statelog.Store{
		Topics: b.topics, Meta: b.meta, Logger: b.log, NodeID: b.cfg.NodeID,
		Replicas: b.cfg.Cluster.internalReplicas(), CallTimeout: b.cfg.Cluster.SessionTimeout,
	}
	if b.cluster != nil {
		s.Cluster = b.cluster.Member
	}
	return s
}

// newHandler creates the request handler. All other components and the listeners must exist.
func (b *Broker) newHandler() *handler.Handler {
	c := &b.cfg
	d := handler.Deps{
		Logger: b.log, Auth: b.auth, Topics: b.topics, Meta: b.meta, ProducerIDs: b.ids, Groups: b.groups, Shares: b.shares,
		Transactions: b.txns, Mirror: b.mirror, Telemetry: b.telemetry, LocalListener: b.localListener(),
		Settings: handler.Settings{
			NodeID: c.NodeID, Rack: c.Cluster.Rack, FS: c.fs, Dir: c.Dir, AutoCreateTopics: c.AutoCreateTopics,
			NumPartitions: c.NumPartitions, FetchMaxBytes: c.FetchMaxBytes, FetchSessions: c.FetchSessions,
		},
		Hooks: handler.Hooks{
			RecordCheck: b.recordCheck, ConfigsChanged: b.configsChanged, Go: b.wg.Go,
			SetLogLevel:      b.log.Handler().(*logLimit).setLevel,
			IsStaticConfig:   func(name string) bool { return properties()[name] != nil },
			IsSecurityConfig: isSecurityProperty,
		},
	}
	if b.cluster != nil {
		d.Cluster, d.Replicas = b.cluster.Member, b.cluster.replicas
	}
	return handler.New(d)
}

// handle passes a request to the handler. The servers call this method because they are created before the handler.
// They receive no request until the handler exists.
func (b *Broker) handle(ctx context.Context, c *server.Conn, frame []byte, out *server.Answer) error {
	return b.handler.Handle(ctx, c, frame, out)
}

func (b *Broker) topicsConfig() topics.Config {
	c := &b.cfg
	return topics.Config{
		FS: c.fs, Dir: c.Dir, Meta: b.meta, Logger: c.Logger, Metrics: b.metrics.topics, OnFlush: b.metrics.flushed,
		Node: c.NodeID, Cluster: b.cluster != nil, DefaultReplicas: c.Cluster.Replicas, ReplicaLag: c.Cluster.ReplicaLag,
		MaxPartitions: c.MaxPartitions, MaxOpenSegments: c.MaxOpenSegments, Flush: c.Flush.seglog(), SyncUnreplicated: c.Flush.Mode == FlushAuto,
		// The limit is not max.message.bytes, because stored batches must stay readable after that config is lowered.
		MaxBatchBytes: c.RequestMaxBytes,
		Static:        c.static(),
	}
}

// Close stops serving, waits for the requests in flight, flushes and closes the logs, and unlocks the data directory. A
// member of a cluster first hands its partitions over to other brokers. Further calls return the same error.
func (b *Broker) Close() error {
	b.once.Do(func() {
		b.closing.Store(true)
		b.unregisterMetrics()
		if b.cluster != nil {
			b.handOver()
		}
		b.cancel()
		for _, l := range b.listeners {
			_ = l.socket.Close()
		}
		b.wg.Wait()
		if b.mirror != nil {
			b.mirror.Close()
		}
		b.server.Wait()
		if b.cluster != nil {
			b.cluster.server.Wait()
		}
		if b.txns != nil {
			b.txns.Close()
		}
		if b.shares != nil {
			b.shares.Close()
		}
		if b.groups != nil {
			b.groups.Close()
		}
		var errs []error
		if b.topics != nil {
			errs = append(errs, b.topics.Close())
		}
		if b.cluster != nil {
			errs = append(errs, b.cluster.Close(b.topics != nil && errs[0] == nil))
		} else if b.meta != nil {
			b.meta.Close()
		}
		if b.lock != nil {
			errs = append(errs, b.lock.Close())
		}
		b.err = errors.Join(errs...)
		switch {
		case b.err != nil:
			b.log.Error("broker is closed", "dir", b.cfg.dirForLog(), "err", b.err)
		case b.local != nil: // Open had got as far as listening
			b.log.Info("broker is closed", "dir", b.cfg.dirForLog())
		}
	})
	return b.err
}

// checkNotKafkaDir rejects a data directory of Apache Kafka, which a reused server.properties may name. Mixing the two
// formats would make the directory unusable for both brokers.
func checkNotKafkaDir(cfg *Config) error {
	_, err := cfg.fs.Stat(filepath.Join(cfg.Dir, "meta.properties"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check the data directory: %w", err)
	}
	return fmt.Errorf("%s holds data of Apache Kafka (meta.properties): choose a separate directory", cfg.Dir)
}

// mkdirDurable creates a directory and its missing parents, and syncs their parent directories so that they survive a
// crash.
func mkdirDurable(fsys vfs.FS, dir string) error {
	missing := []string{}
	for d := filepath.Clean(dir); ; d = filepath.Dir(d) {
		if _, err := fsys.Stat(d); err == nil || d == filepath.Dir(d) {
			break
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		missing = append(missing, filepath.Dir(d))
	}
	if err := fsys.MkdirAll(dir, vfs.PrivateDir); err != nil {
		return err
	}
	for _, d := range missing {
		if err := fsys.SyncDir(d); err != nil {
			return fmt.Errorf("sync %s: %w", d, err)
		}
	}
	return nil
}
