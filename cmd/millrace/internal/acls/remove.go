// SPDX-License-Identifier: Apache-2.0

package acls

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/acl"
)

var errNoMatch = errors.New("no ACL matches: see millrace acls list")

func newRemove(f *cli.Flags) *cobra.Command {
	var s selection
	cmd := &cobra.Command{
		Use: "remove", Aliases: []string{"rm"}, Short: "Remove ACLs", Args: cli.Args(cobra.NoArgs),
		Long: `Remove the ACLs that "add" creates with the same flags. Omitting the resources, operations or
hosts removes the user's ACLs for all resources, operations or hosts.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filters, err := s.toRemove()
			if err != nil {
				return err
			}
			event, do := "removed", remove
			if s.dryRun {
				event, do = "would remove", describe
			}
			return f.Admin(cmd.Context(), func(ctx context.Context, _ *kadm.Client, cl *kgo.Client) error {
				found, err := do(ctx, cl, filters...)
				if len(found) == 0 {
					return cmp.Or(err, errNoMatch)
				}
				return errors.Join(report(f, cmd.OutOrStdout(), event, found), err)
			})
		},
	}
	s.register(cmd, f)
	return cmd
}

func (s *selection) toRemove() (filters []acl.Filter, _ error) {
	acls, err := s.acls()
	for _, a := range ordered(acls) {
		filters = append(filters, acl.Filter{
			Type: a.Resource.Type, Name: given(a.Resource.Name), Pattern: a.Pattern,
			Principal: &a.Principal, Host: given(a.Host), Operation: a.Operation, Permission: a.Permission,
		})
	}
	return filters, err
}

func given(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// remove deletes the ACLs that filters select. It returns the deleted ACLs and the first error.
func remove(ctx context.Context, cl *kgo.Client, filters ...acl.Filter) (removed []acl.ACL, _ error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, f := range filters {
		req.Filters = append(req.Filters, f.Deletion())
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, fmt.Errorf("delete ACLs: %w", err)
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, errorOf(r.ErrorCode, r.ErrorMessage))
		for _, m := range r.MatchingACLs {
			if err = cmp.Or(err, errorOf(m.ErrorCode, m.ErrorMessage)); m.ErrorCode == 0 {
				removed = append(removed, acl.FromDeleted(m))
			}
		}
	}
	return removed, err
}
