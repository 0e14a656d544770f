// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	_ "github.com/go-sql-driver/mysql" // for the sink "sql"
	_ "github.com/jackc/pgx/v5/stdlib" // likewise
	"github.com/spf13/cobra"
	_ "modernc.org/sqlite" // likewise

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/mapping"
	"github.com/millrace/millrace/cmd/millrace/internal/pipeline"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/convert"
	"github.com/millrace/millrace/connect/file"
	"github.com/millrace/millrace/connect/mysql"
	"github.com/millrace/millrace/connect/opensearch"
	"github.com/millrace/millrace/connect/postgres"
	"github.com/millrace/millrace/connect/redis"
	"github.com/millrace/millrace/connect/rest"
	"github.com/millrace/millrace/connect/s3"
	"github.com/millrace/millrace/connect/s3/parquet"
	"github.com/millrace/millrace/connect/sqldb"
	"github.com/millrace/millrace/connect/transform"
	"github.com/millrace/millrace/connect/web"
	"github.com/millrace/millrace/internal/app/monitor"
)

func bundledPlugins() connect.Plugins {
	return slices.Concat(
		file.PluginsWith(parquet.Format{}), postgres.Plugins(), mysql.Plugins(), sqldb.Plugins(), s3.Plugins(), opensearch.Plugins(), web.Plugins(),
		redis.Plugins(), mapping.Plugins(), transform.Plugins(), convert.Plugins(),
	)
}

// connectFlags are the flags of "millrace connect", which runs a connector worker with a REST API.
type connectFlags struct {
	worker          connect.Config
	http            httpFlags
	listen, metrics string
	guarantee       string
	level           slog.LevelVar
}

// newConnect returns the command "millrace connect".
func newConnect(f *cli.Flags) *cobra.Command {
	flags := &connectFlags{worker: connect.Config{Plugins: bundledPlugins()}}
	cmd := &cobra.Command{
		Use: "connect", Short: "Move records between topics and files, databases and services", Args: cli.Args(cobra.NoArgs),
		Long: `Run a worker with Kafka Connect's REST API until SIGTERM or SIGINT. Workers in the same
--group share their connectors' tasks, and store configs and offsets in the cluster.

When the worker is ready it prints one line, "connect at URL", to standard output;
everything else is logged to standard error. The --http-... flags secure the REST API;
the other TLS and SASL flags configure the connection to the brokers.

The commands below run one connector or one pipeline, without the API.`,
		Example: "  millrace connect --brokers kafka.example.com:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if flags.guarantee != "exactly-once" && flags.guarantee != "at-least-once" {
				return cli.Usagef("--guarantee %q: want exactly-once or at-least-once", flags.guarantee)
			}
			options, err := f.Options()
			if err = cmp.Or(err, flags.http.complete()); err != nil {
				return err
			}
			cl, err := f.Client(cmd.Context()) // fails fast on a wrong address or login
			if err != nil {
				return err
			}
			cl.Close()
			flags.worker.ClientOptions, flags.worker.Logger = options, newLogger(cmd.ErrOrStderr(), &flags.level, f.JSON)
			return flags.run(cmd.Context(), f.Timeout, cmd.OutOrStdout())
		},
	}
	f.Add(cmd)
	cmd.AddCommand(pipeline.Commands(f, flags.worker.Plugins)...)
	set := cmd.Flags()
	set.StringVar(&flags.listen, "listen", "127.0.0.1:8083", "`host:port` of the API; port 0 picks a free port")
	flags.http.register(set, "", "the API")
	set.StringVar(&flags.worker.Group, "group", "millrace-connect", "the workers' group id, also the prefix of their topics")
	set.StringVar(&flags.worker.ID, "id", "", "unique id of this worker, stable across restarts (default: host name and port)")
	set.StringVar(&flags.guarantee, "guarantee", "exactly-once", "delivery guarantee of sources: exactly-once, or at-least-once, which needs no transactions")
	set.Int16Var(&flags.worker.ReplicationFactor, "replication-factor", 0, "replication factor for creating the workers' topics (default: 3, or less on a smaller cluster)")
	set.StringVar(&flags.metrics, "metrics", "", "`host:port` that serves /metrics (Prometheus), /healthz and /readyz; the host defaults to 127.0.0.1; empty: disabled")
	set.TextVar(&flags.level, "log-level", new(slog.LevelVar), "`level`: debug, info, warn or error")
	return cmd
}

// run serves until ctx ends or the worker fails.
func (flags *connectFlags) run(ctx context.Context, timeout time.Duration, out io.Writer) (err error) {
	cfg := flags.worker
	if strings.HasPrefix(flags.listen, ":") {
		flags.listen = "127.0.0.1" + flags.listen
	}
	l, err := net.Listen("tcp", flags.listen)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	defer l.Close()
	collectors := monitor.NewRegistry()
	m, err := monitor.Listen(flags.metrics, collectors, cfg.Logger)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	host, _ := os.Hostname() // the port distinguishes workers on the same machine
	cfg.ID = cmp.Or(cfg.ID, fmt.Sprintf("%s:%d", host, l.Addr().(*net.TCPAddr).Port))
	cfg.Metrics, cfg.AtLeastOnce = collectors, flags.guarantee == "at-least-once"
	starting, cancel := context.WithTimeout(ctx, max(timeout, 30*time.Second))
	defer cancel()
	w, err := connect.Start(starting, cfg)
	if err != nil {
		return err
	}
	m.Serve(monitor.Checks{Healthy: w.Err, Ready: w.Ready})
	return errors.Join(flags.serve(ctx, w, l, out), w.Close())
}

func (flags *connectFlags) serve(ctx context.Context, w *connect.Worker, l net.Listener, out io.Writer) error {
	h, log, url := &flags.http, flags.worker.Logger, "http://"+l.Addr().String()
	public := !l.Addr().(*net.TCPAddr).IP.IsLoopback()
	if public && h.user == "" && h.tls.CA == "" {
		log.Warn("anyone who can reach the API can read and write this machine's files: set --http-user or --http-ca")
	}
	if h.server != nil {
		url, l = "https://"+l.Addr().String(), tls.NewListener(l, h.server)
	}
	server := &http.Server{
		Handler:  rest.Handler(w, rest.Config{User: h.user, Password: h.password, AnyHost: public, Level: &flags.level, Logger: log}),
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn), ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute,
		WriteTimeout: 2 * time.Minute, IdleTimeout: 2 * time.Minute,
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	fmt.Fprintln(out, "connect at", url)
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	case <-w.Done():
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	_ = server.Shutdown(last) // Close ends the remaining requests
	closed := server.Close()
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return errors.Join(err, closed)
	}
	return closed
}
