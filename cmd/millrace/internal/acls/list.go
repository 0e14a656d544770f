// SPDX-License-Identifier: Apache-2.0

package acls

import (
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/acl"
)

func newList(f *cli.Flags) *cobra.Command {
	var on resourceFlags
	var user string
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List ACLs", Args: cli.Args(cobra.NoArgs),
		Long: "List all ACLs, or only the ACLs that apply to a user or to resources, including prefix and wildcard matches.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, _ *kadm.Client, cl *kgo.Client) error {
				var filters []acl.Filter
				for _, r := range on.resources() {
					filters = append(filters, applyingTo(r))
				}
				found, err := describe(ctx, cl, orElse(filters, acl.Any())...)
				if err != nil {
					return err
				}
				if user != "" {
					found = onlyOf(principalOf(user), found)
				}
				rows := rowsOf(found)
				return f.Print(cmd.OutOrStdout(), rows, func(w io.Writer) error { return writeTable(w, rows) })
			})
		},
	}
	on.register(cmd, f)
	cmd.Flags().StringVar(&user, "principal", "", "only the ACLs that apply to this `user`")
	return cmd
}

func applyingTo(r acl.Resource) acl.Filter {
	f := acl.Any()
	f.Type, f.Name, f.Pattern = r.Type, &r.Name, acl.Match
	return f
}

func onlyOf(principal string, acls []acl.ACL) []acl.ACL {
	return slices.DeleteFunc(acls, func(a acl.ACL) bool { return a.Principal != principal && a.Principal != acl.Everyone })
}

func writeTable(w io.Writer, rows []row) error {
	t := cli.NewTable("PRINCIPAL", "PERMISSION", "OPERATION", "TYPE", "NAME", "PATTERN", "HOST")
	for _, r := range rows {
		t.Row(r.Principal, r.Permission, r.Operation, r.Type, r.Name, r.Pattern, r.Host)
	}
	return t.Write(w)
}
