// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

func newBrokersList(f *cli.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List brokers with their state, their role in the quorum and their load", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return connect(cmd, f, func(ctx context.Context, s *session, state *replicas.State) error {
				err := s.step(ctx, func(ctx context.Context) error {
					quorum, err := replicas.DescribeQuorum(ctx, s.client)
					if err == nil {
						state.SetRoles(quorum)
					}
					return err
				})
				if err != nil {
					s.notef("the roles are not known: %v", err)
				}
				return f.Print(s.out, state.Brokers, func(w io.Writer) error { return writeBrokers(w, state.Brokers) })
			})
		},
	}
}

func writeBrokers(w io.Writer, all []replicas.Broker) error {
	table := cli.NewTable("#ID", "ADDRESS", "RACK", "STATE", "ROLE", "#LEADERS", "#REPLICAS")
	for _, b := range all {
		state := "live"
		switch {
		case b.Fenced:
			state = "fenced"
		case b.Draining:
			state = "draining"
		case b.Cordoned:
			state = "cordoned"
		}
		table.Row(b.ID, b.Address, b.Rack, state, b.Role, b.Leaders, b.Replicas)
	}
	return table.Write(w)
}
