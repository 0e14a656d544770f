// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/registry"
)

const envClusterSecret = "MILLRACE_CLUSTER_SECRET"

// onClusterHost is a placeholder for the default of --listen in a cluster. settleCluster replaces it once this broker's
// host is known.
const onClusterHost = "cluster-host.invalid:9092"

// clusterFlags are the flags that make a broker join a cluster.
type clusterFlags struct {
	peers      string
	secretFile string
}

func (c *clusterFlags) register(f *pflag.FlagSet, cfg *broker.Cluster) {
	f.StringVar(&c.peers, "cluster", "", "comma-separated `hosts` of the cluster's brokers, including this one: host or host:port (default port 9093)")
	f.StringVar(&c.secretFile, "cluster-secret-file", "", "`file` with the secret that the cluster's brokers share; or $"+envClusterSecret)
	f.StringVar(&cfg.Addr, "cluster-addr", "", "this broker's `entry` in --cluster (default: the entry that is an address of this machine)")
	f.StringVar(&cfg.Listen, "cluster-listen", "", "`address` that the listener for other brokers binds to (default: --cluster-addr)")
	f.StringVar(&cfg.Rack, "rack", "", "`name` of this broker's rack or zone in a cluster")
}

// begin sets the peers and the secret in cfg. It must run before the broker configs of --config and --set are applied,
// because some of those configs depend on these cluster settings.
func (c *clusterFlags) begin(cfg *broker.Config, f *pflag.FlagSet) error {
	if !f.Changed("cluster") {
		for _, name := range []string{"cluster-secret-file", "cluster-addr", "cluster-listen", "rack"} {
			if f.Changed(name) {
				return cli.Usagef("--%s needs --cluster", name)
			}
		}
		return nil
	}
	if cfg.Cluster.Peers = strings.FieldsFunc(c.peers, func(r rune) bool { return r == ',' || r == ' ' }); len(cfg.Cluster.Peers) == 0 {
		return cli.Usagef("--cluster is empty")
	}
	if !f.Changed("listen") {
		cfg.Listen = onClusterHost
	}
	if c.secretFile == "" {
		cfg.Cluster.Secret = strings.TrimSpace(os.Getenv(envClusterSecret))
		return nil
	}
	file, err := os.Open(c.secretFile)
	if err != nil {
		return fmt.Errorf("--cluster-secret-file: %w", err)
	}
	defer file.Close()
	secret, err := cli.ReadPassword(file, os.Stderr)
	if err != nil {
		return fmt.Errorf("--cluster-secret-file: %w", err)
	}
	cfg.Cluster.Secret = strings.TrimSpace(secret)
	return nil
}

// settleCluster completes cfg after the broker configs are applied. By default, the broker listens for clients on the
// same host as for other brokers.
func settleCluster(ctx context.Context, cfg *broker.Config) error {
	if len(cfg.Cluster.Peers) > 0 && cfg.Dir == "" {
		return cli.Usagef("--cluster needs --data: without it this broker would replace the one that ran here before, and lose all data on exit")
	}
	if cfg.Listen != onClusterHost {
		return nil
	}
	addr, err := cfg.Cluster.OwnAddr(ctx, cfg.NodeID)
	if err != nil {
		return cli.Usagef("--cluster: %v", err)
	}
	host, _, _ := net.SplitHostPort(addr)
	if bound, _, err := net.SplitHostPort(cfg.Cluster.Listen); err == nil {
		host = bound
	}
	cfg.Listen = net.JoinHostPort(host, "9092")
	return nil
}

// openRegistry opens the broker's schema registry. In a cluster it retries until the registry's topic has a leader.
// Giving up would stop this broker, which may be needed to elect that leader.
func (flags *brokerFlags) openRegistry(ctx context.Context, b *broker.Broker, cfg broker.Config) (*registry.Registry, error) {
	for {
		r, err := flags.registry.openOn(ctx, b, cfg)
		if len(cfg.Cluster.Peers) == 0 || !errors.Is(err, kerr.LeaderNotAvailable) || ctx.Err() != nil {
			return r, err
		}
		cfg.Logger.Warn("the registry waits for a leader of its topic", "err", err)
		select {
		case <-time.After(time.Second):
		case <-b.Failed():
			return r, err
		}
	}
}
