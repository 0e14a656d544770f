// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

func newGroupsDescribe(f *cli.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "describe GROUP...", Short: "Show committed offsets and lag of groups", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: `Show the committed offsets and lag of groups, for every partition of the topics in which
a group has a committed offset or a member. Without a committed offset, the lag is counted from
the start of the log. For a share group, COMMITTED is the offset of its first unfinished record.`,
		RunE: func(cmd *cobra.Command, groups []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, _ *kadm.Client, cl *kgo.Client) error {
				return describeLags(ctx, f, cl, groups, cmd.OutOrStdout())
			})
		},
		ValidArgsFunction: f.Groups(),
	}
}

func describeLags(ctx context.Context, f *cli.Flags, cl *kgo.Client, names []string, w io.Writer) error {
	var failures cli.Failures
	infos, err := describeGroups(ctx, cl, &failures, names...)
	if err != nil {
		return err
	}
	all := []groups.Progress{}
	for _, g := range infos {
		d, err := groups.ProgressOf(ctx, kadm.NewClient(cl), g)
		failures.Add("group "+g.Name, err)
		if err == nil {
			all = append(all, d)
		}
	}
	err = f.Print(w, all, func(w io.Writer) error {
		for i := range all {
			if i > 0 {
				fmt.Fprintln(w)
			}
			if err := writeProgress(w, &all[i]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return failures.Err()
}

func writeProgress(w io.Writer, d *groups.Progress) error {
	lag := strconv.FormatInt(d.Lag, 10)
	if d.Unknown > 0 {
		lag = fmt.Sprintf("at least %d: unknown in %s", d.Lag, cli.Count(d.Unknown, "partition"))
	}
	fmt.Fprintf(w, "group        %s\ntype         %s\nstate        %s\nassignor     %s\ncoordinator  %d\nmembers      %d\nlag          %s\n",
		cli.Clean(d.Name), d.Type, d.State, dash(d.Assignor), d.Coordinator, len(d.Members), lag)
	if len(d.Partitions) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	table := cli.NewTable("TOPIC", "#PARTITION", "#COMMITTED", "#START", "#END", "#LAG", "CLIENT", "HOST", "MEMBER")
	for _, p := range d.Partitions {
		table.Row(p.Topic, p.Partition, known(p.Committed), known(p.Start), known(p.End), known(p.Lag), p.Client, p.Host, p.Member)
	}
	return table.Write(w)
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return cli.Clean(s)
}
