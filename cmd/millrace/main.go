// SPDX-License-Identifier: Apache-2.0

// Command millrace runs Millrace's Kafka-compatible broker, and provides client and admin commands for any
// Kafka-compatible cluster.
//
//	millrace new NAME
//	millrace broker --data DIR --listen HOST:PORT
//	millrace registry --brokers HOST:PORT
//	millrace schemas list|get|register|check
//	millrace console --brokers HOST:PORT
//	millrace mirror [status] --from ALIAS=HOST:PORT --to ALIAS=HOST:PORT
//	millrace connect [source|sink|run|test|plugins]
//	millrace topics|groups|offsets|configs|logdirs|users ...
//	millrace partitions list|reassign|balance|elect
//	millrace brokers list|remove
//	millrace mirrors list|promote|stop|resume
//	millrace app status|topology|stores|query|snapshot|restore|reset|rescale
//	millrace rules list|try|publish|remove
//	millrace sql [STATEMENT]
//	millrace acls list|add|remove|explain
//	millrace contexts set|use|list|delete
//	millrace doctor
//	millrace topology diff OLD NEW
//	millrace produce|consume TOPIC
//	millrace perf produce|consume|latency TOPIC
//
// docs/reference/cli.md describes every command.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cmd/millrace/internal/acls"
	"github.com/millrace/millrace/cmd/millrace/internal/admin"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/doctor"
	"github.com/millrace/millrace/cmd/millrace/internal/links"
	"github.com/millrace/millrace/cmd/millrace/internal/mirroring"
	"github.com/millrace/millrace/cmd/millrace/internal/partitions"
	"github.com/millrace/millrace/cmd/millrace/internal/perf"
	"github.com/millrace/millrace/cmd/millrace/internal/records"
	"github.com/millrace/millrace/cmd/millrace/internal/rules"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/cmd/millrace/internal/scaffold"
	"github.com/millrace/millrace/cmd/millrace/internal/sqlcmd"
	"github.com/millrace/millrace/cmd/millrace/internal/subjects"
	"github.com/millrace/millrace/cmd/millrace/internal/topology"
	"github.com/millrace/millrace/internal/app/version"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := newRoot(new(cli.Flags)).ExecuteContext(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "millrace:", err)
		if errors.Is(err, kerr.LeaderNotAvailable) {
			fmt.Fprintln(os.Stderr, `"millrace partitions list --offline" shows the partitions without a leader`)
		}
		stop()
		os.Exit(cli.ExitCode(err))
	}
}

// newRoot returns the root command with all subcommands. f holds the connection flags that the subcommands share.
func newRoot(f *cli.Flags) *cobra.Command {
	root := cli.Group("millrace", "Stream processing in Go, with a Kafka-compatible broker",
		scaffold.New(), newBroker(), newConsole(f), newRegistry(f), newConnect(f),
		admin.NewTopics(f), admin.NewGroups(f), admin.NewTxns(f), admin.NewOffsets(f), admin.NewConfigs(f), admin.NewLogDirs(f), admin.NewApp(f, running.Commands(f)...),
		mirroring.New(f), cli.NewContexts(), subjects.New(), sqlcmd.New(),
		partitions.New(f), partitions.NewBrokers(f), links.New(f),
		topology.New(), rules.New(f), acls.New(f), admin.NewUsers(f), admin.NewQuotas(f),
		records.NewProduce(f), records.NewConsume(f), perf.New(f), doctor.New(f))
	root.Long = `Stream processing in Go, with a Kafka-compatible broker.

"millrace new" writes a service, and "millrace broker" runs the broker.
The other commands work with any Kafka cluster.

Exit codes: 0 success, 1 the cluster rejected all or part of the command,
2 invalid command line, 3 no broker responded, 130 interrupted.`
	root.Version = version.Line()
	root.SetVersionTemplate("millrace {{.Version}}\n")
	root.SilenceUsage, root.SilenceErrors = true, true
	root.SetFlagErrorFunc(cli.FlagError)
	return root
}
