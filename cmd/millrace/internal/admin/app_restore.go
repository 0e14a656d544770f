// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/history/savepoint/restore"
)

func newAppRestore(f *cli.Flags) *cobra.Command {
	var o restore.Options
	var force bool
	cmd := &cobra.Command{
		Use: "restore APPLICATION DIR", Short: "Return a stopped application to the savepoint of a snapshot",
		Long: `Return a stopped application to the savepoint that "millrace app snapshot" has written to DIR.
Its stores, repartition topics and offsets become those of that moment. When it starts, in the
same or a new version, it processes the input since then again.

In output tables, each row that has changed since the savepoint gets its earlier value again, or
a tombstone. Records in other outputs cannot be taken back: the command lists their offsets.

Everything is checked before anything changes. If the command is interrupted, the application
does not start until you have run the command again to completion.`,
		Example: `  millrace app restore shop /backup/monday --dry-run
  millrace app restore shop /backup/monday`,
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			progress := statusline.New(cmd.ErrOrStderr())
			o.Dir, o.Progress = args[1], func(step string) { progress.Show("%s", cli.Clean(step)) }
			return f.WithLink(cmd.Context(), args[0], func(ctx context.Context, link cli.Link) error {
				o.Link, o.Stopped = link.Config, requireStopped(link, force, o.DryRun)
				report, err := restore.Run(ctx, o)
				if progress.Clear(); err != nil {
					return err
				}
				return f.Print(cmd.OutOrStdout(), report, func(w io.Writer) error { return writeRestore(w, report) })
			})
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return nil, cobra.ShellCompDirectiveFilterDirs
			}
			return cli.First(f.Groups())(cmd, args, prefix)
		},
	}
	p := cmd.Flags()
	p.BoolVar(&o.DryRun, "dry-run", false, "check everything, show what would be done, and change nothing")
	p.BoolVar(&force, "force", false, "remove group members that have stopped and whose session has not timed out yet")
	p.StringSliceVar(&o.KeepOutputs, "keep-outputs", nil, "output tables to leave as they are, such as `topics` that other producers write too")
	p.BoolVar(&o.SoleWriter, "sole-writer", false, "confirm that no other producer writes to the output topics that the application also reads")
	_ = cmd.RegisterFlagCompletionFunc("keep-outputs", f.Topics())
	return cmd
}

func writeRestore(w io.Writer, r *restore.Report) error {
	is, last := "is", "start the application: it rebuilds its stores, and goes on from the savepoint"
	if !r.Executed {
		is, last = "would be", "nothing was changed: leave out --dry-run to do it"
	}
	_, err := fmt.Fprintf(w, "%s %s back at %s\n", r.Application, is, r.Savepoint.Format(time.RFC3339))
	section := func(rows int, t *cli.Table) {
		if rows > 0 {
			_, failed := fmt.Fprintln(w)
			err = errors.Join(err, failed, t.Write(w))
		}
	}
	ranges := func(head string, list []restore.Range) {
		t := cli.NewTable(head, "#PARTITION", "#FROM", "#TO")
		for _, r := range list {
			t.Row(r.Topic, r.Partition, r.From, r.To)
		}
		section(len(list), t)
	}
	ranges("INPUT TO READ AGAIN", r.Inputs)
	tables := cli.NewTable("OUTPUT TABLE", "#ROWS RESTORED", "#ROWS DELETED")
	for _, t := range r.Tables {
		tables.Row(t.Topic, t.Restored, t.Deleted)
	}
	section(len(r.Tables), tables)
	ranges("ABANDONED OUTPUT", r.Abandoned)
	var lines []string
	for _, name := range r.Deleted {
		lines = append(lines, fmt.Sprintf("topic %s %s deleted", cli.Clean(name), is))
	}
	for _, note := range r.Notes {
		lines = append(lines, cli.Clean(note))
	}
	_, failed := fmt.Fprintf(w, "\n%s\n", strings.Join(append(lines, last), "\n"))
	return errors.Join(err, failed)
}
