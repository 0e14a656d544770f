// SPDX-License-Identifier: Apache-2.0

package acls

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// resourceFlags are the flags that name the resources of ACLs.
type resourceFlags struct {
	topics, groups, transactionalIDs []string
	cluster                          bool
}

func (r *resourceFlags) register(cmd *cobra.Command, f *cli.Flags) {
	p := cmd.Flags()
	p.StringSliceVar(&r.topics, "topic", nil, "topic `names`; '*' matches all")
	p.StringSliceVar(&r.groups, "group", nil, "group `ids`; '*' matches all")
	p.StringSliceVar(&r.transactionalIDs, "transactional-id", nil, "transactional `ids`; '*' matches all")
	p.BoolVar(&r.cluster, "cluster", false, "the cluster itself")
	_ = cmd.RegisterFlagCompletionFunc("topic", f.Topics())
	_ = cmd.RegisterFlagCompletionFunc("group", f.Groups())
}

func (r *resourceFlags) resources() []acl.Resource {
	all := slices.Concat(named(acl.Topic, r.topics), named(acl.Group, r.groups), named(acl.TransactionalID, r.transactionalIDs))
	if r.cluster {
		all = append(all, acl.Cluster())
	}
	return all
}

func named(kind func(string) acl.Resource, names []string) (all []acl.Resource) {
	for _, name := range names {
		all = append(all, kind(name))
	}
	return all
}

// A selection holds the flags of "acls add" and "acls remove".
type selection struct {
	resourceFlags
	allow, deny, hosts, operations []string
	prefix, producer, consumer     bool
	application                    string
	reads, writes                  []string
	dryRun                         bool
}

func (s *selection) register(cmd *cobra.Command, f *cli.Flags) {
	s.resourceFlags.register(cmd, f)
	p := cmd.Flags()
	p.StringArrayVar(&s.allow, "allow", nil, "`user` to allow; '*' matches all; may be repeated")
	p.StringArrayVar(&s.deny, "deny", nil, "`user` to deny, whatever other ACLs allow")
	p.StringSliceVar(&s.hosts, "host", nil, "IP `addresses` or networks of the clients (default: all)")
	p.StringSliceVar(&s.operations, "operation", nil, "operation `names`: read, write, create, delete, alter, describe, describe-configs, alter-configs, all, ...")
	p.BoolVar(&s.prefix, "prefix", false, "treat the resource names as prefixes")
	p.BoolVar(&s.producer, "producer", false, "the permissions that a producer needs on --topic and --transactional-id")
	p.BoolVar(&s.consumer, "consumer", false, "the permissions that a consumer needs on --topic and --group")
	p.StringVar(&s.application, "application", "", "the permissions that the Millrace application with this `name` needs on its group, internal topics and transactions")
	p.StringSliceVar(&s.reads, "reads", nil, "input `topics` of the application")
	p.StringSliceVar(&s.writes, "writes", nil, "output `topics` of the application")
	p.BoolVar(&s.dryRun, "dry-run", false, "print the ACLs and change nothing")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return cmp.Or(noneEmpty(cmd), s.check()) }
}

// noneEmpty rejects empty flag values, as from an unset shell variable. Treating such a flag as omitted would select
// everything.
func noneEmpty(cmd *cobra.Command) (err error) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		if f.Changed && (len(values) == 0 || slices.Contains(values, "")) {
			err = cli.Usagef("--%s is empty", f.Name)
		}
	})
	return err
}

func (s *selection) hasRole() bool { return s.producer || s.consumer || s.application != "" }

func (s *selection) check() error {
	switch {
	case len(s.allow)+len(s.deny) == 0:
		return cli.Usagef("name a user with --allow or --deny")
	case s.hasRole() && len(s.operations) > 0:
		return cli.Usagef("--operation cannot be combined with --producer, --consumer or --application")
	case s.producer && len(s.topics) == 0:
		return cli.Usagef("--producer needs --topic")
	case s.consumer && (len(s.topics) == 0 || len(s.groups) == 0):
		return cli.Usagef("--consumer needs --topic and --group")
	case s.application == "" && len(s.reads)+len(s.writes) > 0:
		return cli.Usagef("--reads and --writes need --application")
	}
	return nil
}

// acls returns an ACL for each combination of permission, user and host. A resource, operation or host that the flags
// omit becomes AnyType, AnyOperation or "", respectively.
func (s *selection) acls() (all []acl.ACL, _ error) {
	permissions, err := s.permissions()
	if err != nil {
		return nil, err
	}
	for i, user := range slices.Concat(s.allow, s.deny) {
		for _, host := range orElse(s.hosts, "") {
			for _, a := range permissions {
				if a.Principal, a.Host, a.Permission = principalOf(user), host, acl.Allow; i >= len(s.allow) {
					a.Permission = acl.Deny
				}
				all = append(all, a)
			}
		}
	}
	return all, nil
}

// permissions returns partial ACLs that have only a resource pattern and an operation.
func (s *selection) permissions() (all []acl.ACL, _ error) {
	if s.hasRole() {
		return s.rolePermissions()
	}
	var ops []acl.Operation
	for _, name := range s.operations {
		op, err := acl.ParseOperation(name)
		if err != nil {
			return nil, cli.Usagef("%v", err)
		}
		ops = append(ops, op)
	}
	for _, r := range orElse(s.resources(), acl.Resource{Type: acl.AnyType}) {
		all = append(all, permissionsOn(r, s.pattern(r), orElse(ops, acl.AnyOperation)...)...)
	}
	return all, nil
}

func (s *selection) pattern(r acl.Resource) kmsg.ACLResourcePatternType {
	switch {
	case s.prefix && r.Type != acl.ClusterType:
		return acl.Prefixed
	case r.Type == acl.AnyType:
		return acl.AnyPattern
	default:
		return acl.Literal
	}
}

func permissionsOn(r acl.Resource, pattern kmsg.ACLResourcePatternType, ops ...acl.Operation) (all []acl.ACL) {
	for _, op := range ops {
		all = append(all, acl.ACL{Resource: r, Pattern: pattern, Operation: op})
	}
	return all
}

func orElse[T any](given []T, otherwise T) []T {
	if len(given) == 0 {
		return []T{otherwise}
	}
	return given
}
