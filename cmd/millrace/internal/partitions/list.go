// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

// A filter matches a partition that is in any of the selected states. The zero value matches all partitions.
type filter struct{ underReplicated, offline, moving bool }

func (f filter) passes(p *replicas.Partition) bool {
	return f == filter{} || f.underReplicated && p.UnderReplicated() || f.offline && p.Offline() || f.moving && p.Moving()
}

func newList(f *cli.Flags) *cobra.Command {
	var only filter
	cmd := &cobra.Command{
		Use: "list [TOPIC...]", Aliases: []string{"ls"}, Short: "List partitions with their leaders and replicas", Args: cli.Args(cobra.ArbitraryArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			sel, err := parseSelection(args)
			if err != nil {
				return err
			}
			return connect(cmd, f, func(_ context.Context, s *session, state *replicas.State) error {
				if only.moving && state.Refused != nil {
					return state.Refused
				}
				if err := sel.check(state); err != nil {
					return err
				}
				all := sel.where(state, only.passes)
				return f.Print(s.out, all, func(w io.Writer) error { return writePartitions(w, all) })
			})
		},
		ValidArgsFunction: f.Topics(),
	}
	cmd.Flags().BoolVar(&only.underReplicated, "under-replicated", false, "only partitions with an out-of-sync replica")
	cmd.Flags().BoolVar(&only.offline, "offline", false, "only partitions without a leader")
	cmd.Flags().BoolVar(&only.moving, "moving", false, "only partitions that are being reassigned")
	return cmd
}

func writePartitions(w io.Writer, all []*replicas.Partition) error {
	table := cli.NewTable("TOPIC", "#PARTITION", "#LEADER", "REPLICAS", "ISR", "STATE")
	for _, p := range all {
		var states []string
		switch {
		case p.Offline():
			states = append(states, "offline")
		case p.UnderReplicated():
			states = append(states, "under-replicated")
		}
		if p.Moving() {
			states = append(states, "moving to "+ids(p.Target())+copied(p.Move.Copied, p.Move.Total))
		}
		table.Row(p.Topic, p.Partition, leader(p.Leader), ids(p.Source()), ids(p.ISR), strings.Join(states, ", "))
	}
	return table.Write(w)
}

// copied formats the progress of a reassignment as ": 1.0 MiB of 4.0 MiB". It returns "" if there is nothing to copy or
// the total is not known.
func copied(bytes, total int64) string {
	if total <= 0 {
		return ""
	}
	return ": " + cli.Bytes(float64(bytes)) + " of " + cli.Bytes(float64(total))
}
