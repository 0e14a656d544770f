// SPDX-License-Identifier: Apache-2.0

package acls

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// An accessQuery asks whether a client may perform an operation on a resource.
type accessQuery struct {
	acl.Client
	op acl.Operation
	on acl.Resource
}

// An explanation is the result of an accessQuery.
type explanation struct {
	Allowed bool     `json:"allowed"`
	Reason  string   `json:"reason"`
	Notes   []string `json:"notes,omitempty"`
}

func newExplain(f *cli.Flags) *cobra.Command {
	var user, action, host string
	cmd := &cobra.Command{
		Use: `explain --as USER --do "OPERATION TYPE NAME"`, Short: "Explain whether a user may perform an operation, and why", Args: cli.Args(cobra.NoArgs),
		Example: `  millrace acls explain --as shop --do "write topic orders"
  millrace acls explain --as billing --do "alter cluster" --host 10.0.0.7`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			q, err := parseAccessQuery(user, action, host)
			if err != nil {
				return cli.Usagef("%v", err)
			}
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, cl *kgo.Client) error {
				e, err := q.explain(ctx, adm, cl)
				if err != nil {
					return err
				}
				return f.Print(cmd.OutOrStdout(), e, e.write)
			})
		},
	}
	cmd.Flags().StringVar(&user, "as", "", "the `user` to check")
	cmd.Flags().StringVar(&action, "do", "", "the `action` to check: an operation, a resource type and the resource's name")
	cmd.Flags().StringVar(&host, "host", "", "IP `address` of the client (default: an address that no ACL names)")
	return cmd
}

func parseAccessQuery(user, action, host string) (q accessQuery, err error) {
	op, rest, _ := strings.Cut(strings.TrimSpace(action), " ")
	kind, name, _ := strings.Cut(strings.TrimSpace(rest), " ")
	if user == "" || kind == "" {
		return q, errors.New(`want --as USER --do "OPERATION TYPE NAME", such as --do "write topic orders"`)
	}
	q.Principal, q.on.Name = principalOf(user), strings.TrimSpace(name)
	if q.op, err = acl.ParseOperation(op); err != nil {
		return q, err
	}
	if q.on.Type, err = acl.ParseType(kind); err != nil {
		return q, err
	}
	if q.on.Type == acl.ClusterType {
		q.on = acl.Cluster()
	}
	if q.on.Name == "" {
		return q, fmt.Errorf("--do %q lacks the name of the %v", action, q.on.Type)
	}
	if q.Addr = acl.Network(host).Addr(); host != "" && !acl.Network(host).IsSingleIP() {
		return q, fmt.Errorf("--host %q: want an IP address", host)
	}
	return q, checkOperation(q.op, q.on.Type)
}

func (q accessQuery) explain(ctx context.Context, adm *kadm.Client, cl *kgo.Client) (explanation, error) {
	acls, err := describe(ctx, cl, applyingTo(q.on), applyingTo(acl.Cluster()))
	if errors.Is(err, kerr.SecurityDisabled) {
		return explanation{Allowed: true, Reason: "the cluster has no authorizer"}, nil
	}
	if err != nil {
		return explanation{}, err
	}
	p := readPolicy(ctx, adm)
	if slices.Contains(p.superUsers, q.Principal) {
		return explanation{Allowed: true, Reason: q.Principal + " is a super user"}, nil
	}
	set := new(acl.Set)
	for _, a := range acls {
		if a.Check() == nil {
			set = set.With(a)
		}
	}
	e := q.decide(set, p.ifNoACL)
	if !e.Allowed && q.on.Type == acl.TopicType && (q.op == acl.Create || q.op == acl.Delete) {
		if wider := (accessQuery{q.Client, q.op, acl.Cluster()}).decide(set, p.ifNoACL); wider.Allowed {
			e = wider
			e.Notes = append(e.Notes, fmt.Sprintf("%v on the cluster allows %[1]vTopics for every topic", q.op))
		}
	}
	e.Notes = append(e.Notes, p.caveats(e.Allowed)...)
	return e, nil
}

func (q accessQuery) decide(set *acl.Set, ifNoACL bool) explanation {
	d := set.Decide(q.Client, q.op, q.on)
	e := explanation{Allowed: d.Allows(ifNoACL)}
	switch {
	case d.By != nil:
		e.Reason = "the ACL says " + d.By.String()
		if d.By.Operation != q.op && d.By.Operation != acl.All {
			e.Reason += fmt.Sprintf(", which implies %v", q.op)
		}
	case e.Allowed:
		e.Reason = fmt.Sprintf("%v has no ACLs, and allow.everyone.if.no.acl.found is true", q.on)
	default:
		e.Reason = fmt.Sprintf("no ACL allows %s %v on %v", q.Principal, q.op, q.on)
	}
	for _, a := range ordered(onlyOf(q.Principal, set.Matching(applyingTo(q.on)))) {
		switch {
		case !a.Covers(q.op) || e.Allowed == (a.Permission == acl.Allow):
		case a.Host == acl.Wildcard || acl.Network(a.Host).Contains(q.Addr):
			e.Notes = append(e.Notes, "this overrides "+a.String())
		default:
			e.Notes = append(e.Notes, "for another --host there is "+a.String())
		}
	}
	return e
}

func (e explanation) write(w io.Writer) error {
	verdict := "denied"
	if e.Allowed {
		verdict = "allowed"
	}
	fmt.Fprintf(w, "%s: %s\n", verdict, cli.Clean(e.Reason))
	for _, note := range e.Notes {
		fmt.Fprintf(w, "note: %s\n", cli.Clean(note))
	}
	return nil
}
