// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/monitor"
	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/registry"
)

// registryFlags are the flags of a schema registry, which runs either alone or in a broker's process.
type registryFlags struct {
	cfg  registry.Config
	http httpFlags
}

// inBroker is the prefix of the registry's flags in "millrace broker".
const inBroker = "registry-"

// register adds the flags to f, with a prefix before each name.
func (flags *registryFlags) register(f *pflag.FlagSet, prefix string) {
	c := &flags.cfg
	f.StringVar(&c.Listen, prefix+"listen", "127.0.0.1:8081", "`host:port` of the registry's API; port 0 picks a free port")
	f.StringVar(&c.Topic, prefix+"topic", subjects.DefaultTopic, "the compacted topic that holds the schemas")
	f.StringVar(&c.Compatibility, prefix+"compatibility", "BACKWARD", "default compatibility `level`: NONE, or BACKWARD, FORWARD or FULL, each also with _TRANSITIVE")
	flags.http.register(f, prefix, "the registry")
}

// complete reads the environment and the files that the flags name.
func (flags *registryFlags) complete() error {
	if flags.cfg.Listen == "" {
		return cli.Usagef("the registry's listen address is empty")
	}
	err := flags.http.complete()
	flags.cfg.User, flags.cfg.Password, flags.cfg.TLS = flags.http.user, flags.http.password, flags.http.server
	return err
}

// completeInBroker calls complete if the registry is enabled. Otherwise it rejects the registry's flags.
func (flags *registryFlags) completeInBroker(on bool, f *pflag.FlagSet) (err error) {
	if on {
		return flags.complete()
	}
	f.Visit(func(given *pflag.Flag) {
		if strings.HasPrefix(given.Name, inBroker) {
			err = cli.Usagef("--%s needs --registry", given.Name)
		}
	})
	return err
}

// openOn starts the registry on a broker of this process.
func (flags *registryFlags) openOn(ctx context.Context, b *broker.Broker, of broker.Config) (*registry.Registry, error) {
	c := flags.cfg
	c.Brokers, c.ClientOptions, c.Logger, c.Metrics = b.Bootstrap(), []kgo.Opt{kgo.Dialer(b.Dial)}, of.Logger, of.Metrics
	return registry.Open(ctx, c)
}

// newRegistry returns the command "millrace registry".
func newRegistry(f *cli.Flags) *cobra.Command {
	var flags registryFlags
	var metrics string
	var level slog.Level
	cmd := &cobra.Command{
		Use: "registry", Short: "Run a schema registry until SIGTERM or SIGINT", Args: cli.Args(cobra.NoArgs),
		Long: `Run a schema registry for Avro, Protobuf and JSON Schema until SIGTERM or SIGINT. It serves the
API that Confluent's clients use, and stores the schemas in a topic of the cluster.
Several registries may share one topic.

When the registry is ready it prints one line, "registry at URL", to standard output;
everything else is logged to standard error. The --http-... flags secure the registry's
API; the other TLS and SASL flags configure the connection to the brokers.`,
		Example: "  millrace registry --brokers kafka.example.com:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := f.Options()
			if err = cmp.Or(err, flags.complete()); err != nil {
				return err
			}
			cl, err := f.Client(cmd.Context()) // fails fast on a wrong address or login
			if err != nil {
				return err
			}
			cl.Close()
			c := flags.cfg
			c.ClientOptions, c.Timeout, c.Logger = options, f.Timeout, newLogger(cmd.ErrOrStderr(), level, f.JSON)
			return runRegistry(cmd.Context(), c, metrics, cmd.OutOrStdout())
		},
	}
	f.Add(cmd)
	cmd.PersistentFlags().Lookup("json").Usage = "log as JSON"
	flags.register(cmd.Flags(), "")
	cmd.Flags().Int16Var(&flags.cfg.ReplicationFactor, "replication-factor", 0, "replication factor for creating the topic (default: 3, or less on a smaller cluster)")
	cmd.Flags().StringVar(&metrics, "metrics", "", "`host:port` that serves /metrics (Prometheus) and /healthz; the host defaults to 127.0.0.1; empty: disabled")
	cmd.Flags().TextVar(&level, "log-level", slog.LevelInfo, "`level`: debug, info, warn or error")
	return cmd
}

func newLogger(to io.Writer, level slog.Leveler, asJSON bool) *slog.Logger {
	if asJSON {
		return slog.New(slog.NewJSONHandler(to, &slog.HandlerOptions{Level: level}))
	}
	return slog.New(slog.NewTextHandler(to, &slog.HandlerOptions{Level: level}))
}

// runRegistry serves until ctx ends, with metrics if there is an address for them.
func runRegistry(ctx context.Context, cfg registry.Config, metrics string, out io.Writer) error {
	collectors := monitor.NewRegistry()
	m, err := monitor.Listen(metrics, collectors, cfg.Logger)
	if err != nil {
		return err
	}
	if m != nil {
		cfg.Metrics = collectors
		cfg.Logger.Info("metrics", "url", m.URL()+"metrics")
	}
	r, err := registry.Open(ctx, cfg)
	if err != nil {
		return errors.Join(err, m.Close())
	}
	m.Serve(monitor.Checks{Healthy: r.Health})
	if _, err = fmt.Fprintln(out, "registry at", r.URL()); err == nil {
		<-ctx.Done()
	}
	return errors.Join(err, r.Close(), m.Close())
}
