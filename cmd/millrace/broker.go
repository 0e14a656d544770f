// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/links"
	"github.com/millrace/millrace/internal/app/monitor"
)

// brokerFlags are the flags of "millrace broker" that do not map directly to a field of broker.Config.
type brokerFlags struct {
	flush    string
	logLevel string
	metrics  string
	pprof    bool
	config   string   // path of a properties file
	set      []string // each is name=value
	ignored  []string // configs in that file that have no effect on this broker

	memoryLimit int64 // in bytes; 0 lets heapLimit choose, and a negative value means no limit

	cluster      clusterFlags
	security     securityFlags
	mirror       links.Source
	withRegistry bool
	registry     registryFlags
}

func newBroker() *cobra.Command {
	var cfg broker.Config
	var flags brokerFlags
	cmd := &cobra.Command{
		Use:   "broker",
		Short: "Run a broker until SIGTERM or SIGINT",
		Long: `Run one durable Kafka-compatible broker until SIGTERM or SIGINT.

When the broker is ready it prints one line, "listening on HOST:PORT", to standard
output; everything else is logged to standard error. With --registry a second line
follows, "registry at URL".

--flush sets what an acknowledgement guarantees:
  auto      batch for a partition with one replica, which is every partition of a
            single broker; os for a replicated partition
  os        the batch is in the page cache: it survives a kill -9 of the broker,
            but not a crash of the machine (Kafka's default)
  batch     the batch has been fsynced
  interval  like os, with an fsync at most --flush-interval after the batch

--cluster joins several brokers, which replicate each other's partitions:
  millrace broker --data DIR --cluster host1,host2,host3 --cluster-secret-file FILE
docs/guide/cluster.md explains how to start, add, replace and upgrade brokers.

--tls-cert enables TLS on --listen. --sasl and --tls-client-ca require clients to
authenticate; the broker then rejects any request that no ACL allows, except from --admin.
docs/guide/security.md has the steps, and the configs for several listeners.

--mirror-from copies another cluster's topics and preserves their offsets. "millrace
mirrors" lists and promotes the copies. docs/guide/mirror-topics.md has the steps.

--set and the --config file take broker configs by their Kafka names (log.retention.ms,
group.consumer.session.timeout.ms ...): the configs that "millrace configs describe
broker ID --all" lists, and a few variants in other units (log.retention.hours).
A config in the file that does not apply to this broker is ignored with a warning.
Unknown names are rejected, and so are guarantees that the broker cannot give, such as
replicas without --cluster. Flags override the file, and --set overrides both.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := flags.configure(cmd.Context(), &cfg, cmd.Flags()); err != nil {
				return err
			}
			if err := flags.apply(&cfg, cmd.ErrOrStderr()); err != nil {
				return err
			}
			if err := flags.mirror.Apply(&cfg.Mirror, cmd.Flags()); err != nil {
				return err
			}
			if err := flags.registry.completeInBroker(flags.withRegistry, cmd.Flags()); err != nil {
				return err
			}
			for _, name := range flags.ignored {
				cfg.Logger.Warn("config has no meaning here and is ignored", "name", name, "file", flags.config)
			}
			return runBroker(cmd.Context(), cfg, &flags, cmd.OutOrStdout())
		},
	}
	flags.register(cmd.Flags(), &cfg)
	return cmd
}

// register adds the flags to f.
func (flags *brokerFlags) register(f *pflag.FlagSet, cfg *broker.Config) {
	f.StringVar(&cfg.Dir, "data", "", "data `directory`; empty: keep everything in memory and lose it on exit")
	f.StringVar(&cfg.Listen, "listen", "127.0.0.1:9092", "TCP address to listen on; port 0 picks a free port. With --cluster the default uses this broker's host")
	f.StringVar(&cfg.Advertise, "advertise", "", "`host:port` that clients are told to connect to (default: the listen address)")
	f.Int32Var(&cfg.NodeID, "node-id", 0, "node id (default 1; in a cluster, the id stored in --data, or else the broker's position in --cluster)")
	f.BoolVar(&cfg.AutoCreateTopics, "auto-create", true, "create a topic when a client first requests it, as Apache Kafka does; --auto-create=false turns this off")
	f.Int32Var(&cfg.NumPartitions, "partitions", 1, "default number of partitions for new topics")
	f.StringVar(&flags.flush, "flush", "auto", "what an acknowledgement guarantees: auto (batch without replicas, else os), os, batch or interval")
	f.DurationVar(&cfg.Flush.Interval, "flush-interval", time.Second, "longest delay of an fsync with --flush interval")
	f.Int64Var(&cfg.SegmentBytes, "segment-bytes", 1<<30, "size in bytes at which a log segment is rolled")
	f.IntVar(&cfg.MessageMaxBytes, "message-max-bytes", 1048588, "maximum size of a record batch, in bytes")
	f.Int64Var(&cfg.RequestMemory, "request-memory", 256<<20, "memory limit for all requests in flight, in bytes")
	f.Int64Var(&flags.memoryLimit, "memory-limit", 0,
		"soft memory limit for the garbage collector, in bytes; -1: none (default with --data and without GOMEMLIMIT: 256 MiB plus twice --request-memory)")
	f.DurationVar(&cfg.RequestTimeout, "request-timeout", 30*time.Second, "how long a request may take to arrive, and how long sending a response may stall")
	f.IntVar(&cfg.MaxPartitions, "max-partitions", 20_000, "maximum number of partitions across all topics")
	f.IntVar(&cfg.MaxOpenSegments, "max-open-segments", 4096, "maximum number of open segment files, not counting unsynced ones")
	f.DurationVar(&cfg.GroupInitialRebalanceDelay, "group-initial-rebalance-delay", 0, "how long a new group waits for more members")
	f.StringVar(&flags.config, "config", "", "`file` of broker configs, in the format of Kafka's server.properties")
	f.StringArrayVar(&flags.set, "set", nil, "a broker config, `name=value`, by its Kafka name; may be repeated")
	f.StringVar(&flags.metrics, "metrics", "", "`host:port` that serves /metrics (Prometheus) and /healthz; the host defaults to 127.0.0.1; empty: disabled")
	f.BoolVar(&flags.pprof, "pprof", false, "also serve Go's profiles under /debug/pprof/ on the --metrics address")
	f.StringVar(&flags.logLevel, "log-level", "info", "debug, info, warn or error")
	f.BoolVar(&flags.withRegistry, "registry", false, "run a schema registry too")
	flags.cluster.register(f, &cfg.Cluster)
	flags.security.register(f)
	flags.mirror.Register(f)
	flags.registry.register(f, inBroker)
}

// apply sets the flush mode and the logger in cfg from the flags.
func (flags *brokerFlags) apply(cfg *broker.Config, logs io.Writer) error {
	modes := map[string]broker.FlushMode{"auto": broker.FlushAuto, "os": broker.FlushOS, "batch": broker.FlushBatch, "interval": broker.FlushInterval}
	mode, ok := modes[flags.flush]
	if !ok {
		return fmt.Errorf("--flush %q: want auto, os, batch or interval", flags.flush)
	}
	cfg.Flush.Mode = mode
	var level slog.Level
	if err := level.UnmarshalText([]byte(flags.logLevel)); err != nil {
		return fmt.Errorf("--log-level: %w", err)
	}
	cfg.Logger = slog.New(slog.NewTextHandler(logs, &slog.HandlerOptions{Level: level}))
	return nil
}

// heapBase is the heap that a broker may use besides requests and large responses. It covers partitions, connections,
// groups, and the key table of log compaction.
const heapBase = 256 << 20

// heapLimit returns the limit to pass to debug.SetMemoryLimit, or 0 to leave the limit unchanged. There is no default
// limit if GOMEMLIMIT is set. There is also none without --data, because the heap then holds all records.
func (flags *brokerFlags) heapLimit(cfg *broker.Config) int64 {
	switch {
	case flags.memoryLimit < 0:
		return math.MaxInt64
	case flags.memoryLimit > 0:
		return flags.memoryLimit
	case cfg.Dir == "" || os.Getenv("GOMEMLIMIT") != "":
		return 0
	default:
		return heapBase + 2*cfg.RequestMemory
	}
}

// runBroker serves until ctx ends, with metrics if there is an address for them.
func runBroker(ctx context.Context, cfg broker.Config, flags *brokerFlags, out io.Writer) (err error) {
	if n := flags.heapLimit(&cfg); n > 0 {
		debug.SetMemoryLimit(n)
	}
	registry := monitor.NewRegistry()
	if flags.metrics != "" {
		cfg.Metrics = registry
	}
	b, metricsAddr, err := openMonitored(ctx, cfg, flags.metrics)
	if err != nil {
		return err
	}
	m, err := monitor.Listen(metricsAddr, registry, cfg.Logger)
	if err != nil {
		return errors.Join(err, b.Close())
	}
	defer func() { err = errors.Join(err, b.Close(), m.Close()) }()
	admits, err := flags.guardHTTP(b.Endpoints(), m.Addr())
	if err != nil {
		return err
	}
	healthy, started := b.Health, "listening on "+b.ListenAddr()
	if flags.withRegistry {
		r, failed := flags.openRegistry(ctx, b, cfg)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, r.Close()) }()
		healthy = func() error { return errors.Join(b.Health(), r.Health()) }
		started += "\nregistry at " + r.URL()
	}
	m.Serve(monitor.Checks{Healthy: healthy, Handlers: cli.Profiles(flags.pprof), Admits: admits})
	if _, err := fmt.Fprintln(out, started); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case <-b.Failed():
		return b.Health()
	}
}
