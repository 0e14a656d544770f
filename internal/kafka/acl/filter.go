// SPDX-License-Identifier: Apache-2.0

package acl

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Filter selects ACLs. A nil field matches everything. Principals and hosts are compared as strings.
type Filter struct {
	Type       Type
	Name       *string
	Pattern    kmsg.ACLResourcePatternType // Match selects all patterns that apply to a resource of that name
	Principal  *string
	Host       *string
	Operation  Operation
	Permission kmsg.ACLPermissionType
}

// The patterns and permissions that only filters have.
const (
	AnyPattern    = kmsg.ACLResourcePatternTypeAny
	Match         = kmsg.ACLResourcePatternTypeMatch
	AnyPermission = kmsg.ACLPermissionTypeAny
)

// Any returns the filter that matches all ACLs.
func Any() Filter {
	return Filter{Type: AnyType, Pattern: AnyPattern, Operation: AnyOperation, Permission: AnyPermission}
}

// Check returns an [ErrInvalid] if the filter has a code that the protocol does not define.
func (f Filter) Check() error {
	if f.Type < AnyType || f.Type > UserType || f.Pattern < AnyPattern || f.Pattern > Prefixed ||
		f.Operation < AnyOperation || f.Operation > TwoPhaseCommit || f.Permission < AnyPermission || f.Permission > Allow {
		return invalidf("a filter has resource type %v, pattern type %v, operation %v and permission type %v", f.Type, f.Pattern, f.Operation, f.Permission)
	}
	return nil
}

// Matches reports whether the filter selects a.
func (f Filter) Matches(a ACL) bool {
	return (f.Type == AnyType || f.Type == a.Resource.Type) && f.matchesPattern(a) &&
		is(f.Principal, a.Principal) && is(f.Host, a.Host) &&
		(f.Operation == AnyOperation || f.Operation == a.Operation) &&
		(f.Permission == AnyPermission || f.Permission == a.Permission)
}

func (f Filter) matchesPattern(a ACL) bool {
	switch name := a.Resource.Name; {
	case f.Pattern != Match:
		return (f.Pattern == AnyPattern || f.Pattern == a.Pattern) && is(f.Name, name)
	case a.Pattern == Prefixed:
		return f.Name == nil || strings.HasPrefix(*f.Name, name)
	default:
		return name == Wildcard || is(f.Name, name)
	}
}

func is(want *string, s string) bool { return want == nil || *want == s }
