// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/rescale"
)

// A rescaling holds the arguments of "app rescale".
type rescaling struct {
	rescale.Options
	force, cancel bool
}

func newAppRescale(f *cli.Flags) *cobra.Command {
	var r rescaling
	cmd := &cobra.Command{
		Use: "rescale APPLICATION", Short: "Change a stopped application's number of partitions, and keep its state",
		Long: `Change the number of partitions of a stopped application's input topics and internal topics.
Store rows and unread records move to the new partitions of their keys, and the application
resumes where it stopped. Output topics do not change.

Every row is copied and checked before anything changes. If the command is interrupted, the
application does not start until you have run the same command again to completion.`,
		Example: `  millrace app rescale shop --partitions 24 --dry-run
  millrace app rescale shop --partitions 24
  millrace app rescale shop --partitions 6 --rewrite-inputs`,
		Args:              cli.Args(cobra.ExactArgs(1)),
		RunE:              func(cmd *cobra.Command, args []string) error { return r.run(cmd, f, args[0]) },
		ValidArgsFunction: cli.First(f.Groups()),
	}
	p := cmd.Flags()
	p.Int32Var(&r.Partitions, "partitions", 0, "new `number` of partitions of each input topic (default: resume an interrupted rescale)")
	p.StringVar((*string)(&r.Partitioner), "partitioner", "", "`hash` that the input topics' producers use: murmur2 (default; Java, franz-go), crc32 (librdkafka), fnv1a (Sarama)")
	p.BoolVar(&r.RewriteInputs, "rewrite-inputs", false, "delete and rewrite the input topics, as reducing partitions requires; stop their producers first")
	p.BoolVar(&r.KeyedByRecord, "keyed-by-record", false, "confirm that the program's own stores are keyed by the record key; required if a single partition makes that impossible to check")
	p.BoolVar(&r.OrderedByTimestamp, "ordered-by-timestamp", false, "confirm that the Kafka timestamps of unread records are in event-time order; required to merge partitions if the program sets event times itself")
	p.DurationVar(&r.Settle, "settle", 330*time.Second, "how long to wait for running producers to notice the new partitions")
	p.BoolVar(&r.DryRun, "dry-run", false, "check all rows, show what would be done, and change nothing")
	p.BoolVar(&r.force, "force", false, "remove group members that have died and whose session has not timed out yet")
	p.BoolVar(&r.cancel, "cancel", false, "abandon a rescale that was interrupted while copying")
	return cmd
}

func (r *rescaling) check(cmd *cobra.Command) error {
	switch {
	case cmd.Flags().Changed("partitions") && (r.Partitions < 1 || r.Partitions > rescale.MaxPartitions):
		return cli.Usagef("--partitions %d: must be from 1 to %d", r.Partitions, rescale.MaxPartitions)
	case r.Partitioner != "" && !slices.Contains(partitioning.Known[:], r.Partitioner):
		return cli.Usagef("--partitioner %q: must be one of %v", r.Partitioner, partitioning.Known)
	case r.Settle < 0:
		return cli.Usagef("--settle %s: must not be negative", r.Settle)
	case r.cancel && r.DryRun:
		return cli.Usagef("--cancel cannot be combined with --dry-run")
	}
	return nil
}

func (r *rescaling) run(cmd *cobra.Command, f *cli.Flags, app string) error {
	if err := r.check(cmd); err != nil {
		return err
	}
	r.Progress = func(step string) { fmt.Fprintln(cmd.ErrOrStderr(), step) }
	return f.WithLink(cmd.Context(), app, func(ctx context.Context, link cli.Link) error {
		r.Link, r.Stopped = link.Config, requireStopped(link, r.force, r.DryRun)
		if r.cancel {
			return rescale.Cancel(ctx, r.Options)
		}
		report, err := rescale.Run(ctx, r.Options)
		if err != nil {
			return err
		}
		return f.Print(cmd.OutOrStdout(), report, func(w io.Writer) error { return writeRescale(w, report) })
	})
}

// requireStopped returns a function that fails if the application's group has members. With force, the first call
// removes the members instead. A live member then rejoins, so the next call fails.
func requireStopped(link cli.Link, force, dryRun bool) func(context.Context) error {
	app := link.Config.Group
	return func(ctx context.Context) error {
		members, err := membersOf(ctx, link.Client, app)
		remove := force
		force = false
		switch {
		case err != nil || len(members) == 0 || dryRun:
			return err
		case remove:
			return removeMembers(ctx, link.Client, app, members)
		}
		return fmt.Errorf("application %s has %d members: stop them first, or --force if they have died", app, len(members))
	}
}

func writeRescale(w io.Writer, r *rescale.Report) error {
	if len(r.Topics) == 0 {
		_, err := fmt.Fprintf(w, "application %s has these partitions already, and nothing has to move\n", r.Application)
		return err
	}
	table := cli.NewTable("TOPIC", "ROLE", "#FROM", "#TO", "#RECORDS")
	for _, c := range r.Topics {
		table.Row(c.Topic, string(c.Role), c.From, c.To, c.Records)
	}
	last := "start the application: it restores its stores from the new changelogs"
	if !r.Executed {
		last = "nothing was changed: leave out --dry-run to do it"
	}
	if err := table.Write(w); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%s\n", strings.Join(append(r.Notes, last), "\n"))
	return err
}
