// SPDX-License-Identifier: Apache-2.0

// Package mirroring implements "millrace mirror". It turns the command line and a MirrorMaker 2 file (mm2.properties)
// into the configuration of package mirror.
package mirroring

import (
	"errors"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/gctune"
	"github.com/millrace/millrace/internal/app/monitor"
	"github.com/millrace/millrace/mirror"
)

// New returns the command. Of the shared flags it uses only the dialer, because it talks to more than one cluster.
func New(shared *cli.Flags) *cobra.Command {
	f := &flags{shared: shared}
	var (
		metrics  string
		profiles bool
		level    slog.Level
	)
	cmd := &cobra.Command{
		Use: "mirror [mm2.properties]", Short: "Copy topics between any two Kafka clusters, until SIGTERM or SIGINT",
		Long: `Copy topics between any two Kafka clusters, until SIGTERM or SIGINT. Topic names, heartbeats and
checkpoints follow MirrorMaker 2: the topic orders on west becomes west.orders on east.

Name the clusters with --from and --to, or in a MirrorMaker 2 properties file, which can also
configure TLS and SASL. Flags override the file.

To preserve offsets, see "millrace mirrors", which works only with a Millrace broker as the target.`,
		Example: `  millrace mirror --from west=west.example.com:9092 --to east=localhost:9092 --both
  millrace mirror mm2.properties --metrics :9400`,
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			options := &slog.HandlerOptions{Level: level}
			log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), options))
			if shared.JSON {
				log = slog.New(slog.NewJSONHandler(cmd.ErrOrStderr(), options))
			}
			flows, ignored, err := f.flows(args)
			if err != nil {
				return err
			}
			if len(ignored) > 0 {
				log.Warn("these properties have no meaning here", "names", ignored)
			}
			return run(cmd, mirror.Config{Flows: flows, Logger: log}, metrics, profiles)
		},
	}
	f.register(cmd)
	cmd.Flags().BoolVar(&f.syncGroups, "sync-groups", false, "write translated offsets to the target's groups that have no members")
	cmd.Flags().StringArrayVar(&f.groups, "groups", nil, "regular `expressions` for the groups whose offsets are translated (default: all)")
	cmd.Flags().BoolVar(&shared.JSON, "json", false, "log as JSON")
	cmd.Flags().StringVar(&metrics, "metrics", "", "`host:port` that serves /metrics (Prometheus) and /healthz; the host defaults to 127.0.0.1; empty: disabled")
	cmd.Flags().BoolVar(&profiles, "pprof", false, "also serve /debug/pprof/ on the --metrics address")
	cmd.Flags().TextVar(&level, "log-level", slog.LevelInfo, "`level`: debug, info, warn or error")
	cmd.AddCommand(newStatus(f))
	return cmd
}

func run(cmd *cobra.Command, cfg mirror.Config, metrics string, profiles bool) error {
	defer gctune.Tune()()
	collectors := monitor.NewRegistry()
	m, err := monitor.Listen(metrics, collectors, cfg.Logger)
	if err != nil {
		return err
	}
	if m != nil {
		cfg.Metrics = collectors
		cfg.Logger.Info("metrics", "url", m.URL()+"metrics")
	}
	// Always healthy: the mirror retries by itself, so a restart would fix nothing.
	m.Serve(monitor.Checks{Healthy: func() error { return nil }, Handlers: cli.Profiles(profiles)})
	return errors.Join(mirror.Run(cmd.Context(), cfg), m.Close())
}
