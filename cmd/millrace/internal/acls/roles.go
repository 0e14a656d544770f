// SPDX-License-Identifier: Apache-2.0

package acls

import (
	"slices"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// rolePermissions returns the permissions for --producer, --consumer and --application. The first two flags grant the
// same permissions as in kafka-acls, so each tool can remove the ACLs that the other has added.
func (s *selection) rolePermissions() (all []acl.ACL, _ error) {
	ops := map[acl.Type][]acl.Operation{}
	if s.producer {
		ops[acl.TopicType] = []acl.Operation{acl.Write, acl.Describe, acl.Create}
		ops[acl.TransactionalIDType] = []acl.Operation{acl.Write, acl.Describe}
	}
	if s.consumer {
		ops[acl.TopicType] = append(ops[acl.TopicType], acl.Read, acl.Describe)
		ops[acl.GroupType] = []acl.Operation{acl.Read}
	}
	for _, r := range s.resources() {
		if ops[r.Type] == nil {
			return nil, cli.Usagef("the shorthand grants no permissions on %v: use --reads, --writes, or a separate command with --operation", r)
		}
		all = append(all, permissionsOn(r, s.pattern(r), ops[r.Type]...)...)
	}
	return append(all, s.applicationPermissions()...), nil
}

func (s *selection) applicationPermissions() []acl.ACL {
	if s.application == "" {
		return nil
	}
	all := slices.Concat(
		permissionsOn(acl.Group(s.application), acl.Literal, acl.Read),
		permissionsOn(acl.Topic(s.application+"-"), acl.Prefixed, acl.Read, acl.Write, acl.Create, acl.Delete, acl.AlterConfigs),
		permissionsOn(acl.TransactionalID(s.application+"/"), acl.Prefixed, acl.Write))
	for _, r := range named(acl.Topic, s.reads) {
		all = append(all, permissionsOn(r, s.pattern(r), acl.Read, acl.DescribeConfigs)...)
	}
	for _, r := range named(acl.Topic, s.writes) {
		all = append(all, permissionsOn(r, s.pattern(r), acl.Write, acl.DescribeConfigs)...)
	}
	return all
}
