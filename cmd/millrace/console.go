// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/sqlcmd"
	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/app/monitor"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/serde/schema"
)

// newConsole returns the command "millrace console".
func newConsole(f *cli.Flags) *cobra.Command {
	var listen, token string
	var registry cli.Registry
	var sql *sqlcmd.Page
	cmd := &cobra.Command{
		Use: "console", Short: "Show a cluster's topics, records and groups in a browser", Args: cli.Args(cobra.NoArgs),
		Long: `Show a cluster's topics, records and groups in a browser, until interrupted. The console is
read-only. A Millrace application serves its own console at its --http address, which also
shows its topology and state. Give that address as --http to query its stores with SQL here.

Records that name a schema are shown as JSON. Without --registry, the console reads Avro and
JSON schemas from the cluster's topic _schemas. Protobuf needs --registry.`,
		Example: "  millrace console --brokers kafka.example.com:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := f.Options()
			if err != nil {
				return err
			}
			var schemas *schemaclient.Client
			if cmd.Flag("registry").Value.String() != "" || os.Getenv(schemaclient.EnvPrefix+"URL") != "" {
				if schemas, err = registry.Client(); err != nil {
					return err
				}
			}
			cl, err := f.Client(cmd.Context()) // fails fast on a wrong address or login
			if err != nil {
				return err
			}
			cl.Close()
			c, err := console.ForCluster(token, options...)
			if err != nil {
				return err
			}
			defer c.Close()
			c.UseRegistry((*schema.Registry)(schemas))
			if ok, err := sql.Open(token); err != nil {
				return err
			} else if ok {
				defer sql.Close()
				c.ServeSQL(sql)
			}
			return serveConsole(cmd.Context(), listen, c, func(url string) error {
				_, err := fmt.Fprintln(cmd.OutOrStdout(), "console at", url)
				return err
			})
		},
	}
	f.Add(cmd)
	registry.Add(cmd.Flags())
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:8093", "`host:port` to listen on; port 0 picks a free port")
	cmd.Flags().StringVar(&token, "http-token", os.Getenv("MILLRACE_HTTP_TOKEN"), "token that browsers must present, and that the application gets; prefer $MILLRACE_HTTP_TOKEN")
	cmd.Flags().Lookup("http-token").DefValue = ""
	sql = sqlcmd.NewPage(cmd)
	return cmd
}

// serveConsole serves c until ctx ends.
func serveConsole(ctx context.Context, listen string, c *console.Console, started func(url string) error) error {
	registry := monitor.NewRegistry()
	registry.MustRegister(c.Collector())
	server, err := monitor.Listen(listen, registry, slog.Default())
	if err != nil {
		return err
	}
	if server == nil {
		return cli.Usagef("--listen is empty")
	}
	server.Serve(monitor.Checks{Healthy: func() error { return nil }, Console: c})
	if err = started(server.URL()); err == nil {
		<-ctx.Done()
	}
	return errors.Join(err, server.Close())
}
