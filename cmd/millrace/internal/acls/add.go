// SPDX-License-Identifier: Apache-2.0

package acls

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/acl"
)

func newAdd(f *cli.Flags) *cobra.Command {
	var s selection
	cmd := &cobra.Command{
		Use: "add", Short: "Add ACLs that allow or deny operations on resources", Args: cli.Args(cobra.NoArgs),
		Example: `  millrace acls add --allow shop --producer --topic orders
  millrace acls add --allow billing --application billing --reads orders --writes invoices
  millrace acls add --deny '*' --operation delete --topic audit- --prefix`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			acls, err := s.toAdd()
			if err != nil {
				return err
			}
			if s.dryRun {
				return report(f, cmd.OutOrStdout(), "would add", acls)
			}
			return f.Admin(cmd.Context(), func(ctx context.Context, _ *kadm.Client, cl *kgo.Client) error {
				return add(ctx, f, cl, acls, cmd.OutOrStdout())
			})
		},
	}
	s.register(cmd, f)
	return cmd
}

func (s *selection) toAdd() ([]acl.ACL, error) {
	acls, err := s.acls()
	for i := range acls {
		acls[i].Host = cmp.Or(acls[i].Host, acl.Wildcard)
		err = cmp.Or(err, checkEffect(acls[i]))
	}
	return ordered(acls), err
}

// checkEffect rejects an ACL that could never apply. Brokers would accept most such ACLs.
func checkEffect(a acl.ACL) error {
	switch r := a.Resource; {
	case r.Type == acl.AnyType:
		return cli.Usagef("name a resource with --topic, --group, --transactional-id or --cluster")
	case a.Operation == acl.AnyOperation:
		return cli.Usagef("choose the operations with --operation, --producer, --consumer or --application")
	case a.Host != acl.Wildcard && !acl.Network(a.Host).IsValid():
		return cli.Usagef("--host %q: want an IP address or a network such as 10.0.0.0/8", a.Host)
	case strings.HasPrefix(a.Principal, "user:"):
		return cli.Usagef("%q matches no client: the principal type is User, with a capital U", a.Principal)
	case strings.HasSuffix(r.Name, acl.Wildcard) && (r.Name != acl.Wildcard || a.Pattern == acl.Prefixed):
		return cli.Usagef("%v: '*' alone means all names; for a prefix, leave the star out and use --prefix", r)
	case a.Operation == acl.All:
		return nil
	default:
		return checkOperation(a.Operation, r.Type)
	}
}

func checkOperation(op acl.Operation, t acl.Type) error {
	if !slices.Contains(t.Operations(), op) {
		return cli.Usagef("a %v has no operation %v, only %v", t, op, t.Operations())
	}
	return nil
}

func add(ctx context.Context, f *cli.Flags, cl *kgo.Client, acls []acl.ACL, w io.Writer) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range acls {
		req.Creations = append(req.Creations, a.Creation())
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("create ACLs: %w", err)
	}
	if len(resp.Results) != len(acls) {
		return fmt.Errorf("create ACLs: %d results for %d ACLs", len(resp.Results), len(acls))
	}
	var added []acl.ACL
	var failures cli.Failures
	for i, r := range resp.Results {
		if failures.Add(cli.Clean(acls[i].String()), errorOf(r.ErrorCode, r.ErrorMessage)); r.ErrorCode == 0 {
			added = append(added, acls[i])
		}
	}
	return errors.Join(report(f, w, "added", added), failures.Err())
}
