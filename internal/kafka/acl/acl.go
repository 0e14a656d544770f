// SPDX-License-Identifier: Apache-2.0

package acl

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An ACL allows or denies one operation on the resources that match a pattern, for a principal at certain hosts.
type ACL struct {
	Resource   Resource // its name is a prefix if Pattern is Prefixed
	Pattern    kmsg.ACLResourcePatternType
	Principal  string // "User:billing", or Everyone
	Host       string // an IP address, a network such as "10.0.0.0/8", or Wildcard
	Operation  Operation
	Permission kmsg.ACLPermissionType
}

// The patterns and permissions of ACLs.
const (
	Literal  = kmsg.ACLResourcePatternTypeLiteral
	Prefixed = kmsg.ACLResourcePatternTypePrefixed
	Allow    = kmsg.ACLPermissionTypeAllow
	Deny     = kmsg.ACLPermissionTypeDeny
)

const (
	// Wildcard stands for all hosts when used as a host, and for all resources of a type as a literal resource name.
	Wildcard = "*"
	// Everyone stands for all principals.
	Everyone = "User:*"
)

// ErrInvalid is wrapped by the error for an invalid ACL or filter.
var ErrInvalid = errors.New("invalid ACL")

func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Check returns an [ErrInvalid] unless the ACL can be stored. As in Kafka, a host name is accepted but matches no
// client.
func (a ACL) Check() error {
	switch r := a.Resource; {
	case r.Type < TopicType || r.Type > UserType:
		return invalidf("resource type %v", r.Type)
	case a.Pattern != Literal && a.Pattern != Prefixed:
		return invalidf("pattern type %v", a.Pattern)
	case a.Operation < All || a.Operation > TwoPhaseCommit:
		return invalidf("operation %v", a.Operation)
	case a.Permission != Allow && a.Permission != Deny:
		return invalidf("permission type %v", a.Permission)
	case r.Type == ClusterType && r != Cluster():
		return invalidf("the name of the cluster is %s", Cluster().Name)
	case r.Name == "":
		return invalidf("the resource name is empty")
	case !strings.Contains(a.Principal, ":"):
		return invalidf("the principal %.100q is not of the form User:NAME", a.Principal)
	case a.Host == "" || strings.Contains(a.Host, "/") && !Network(a.Host).IsValid():
		return invalidf("the host %.100q is no IP address, network or *", a.Host)
	case !utf8.ValidString(r.Name) || !utf8.ValidString(a.Principal) || !utf8.ValidString(a.Host):
		return invalidf("a name is not UTF-8")
	}
	return nil
}

// String returns the ACL as one human-readable line.
func (a ACL) String() string {
	s := fmt.Sprintf("%s %s %v on %v", strings.ToLower(a.Permission.String()), a.Principal, a.Operation, a.Resource)
	if a.Pattern == Prefixed {
		s += " (prefix)"
	}
	if a.Host != Wildcard {
		s += " from " + a.Host
	}
	return s
}

// Network returns the address range that the host of an ACL names. The result is invalid for Wildcard and for host
// names.
func Network(host string) netip.Prefix {
	if addr, err := netip.ParseAddr(host); err == nil {
		return netip.PrefixFrom(addr.Unmap(), addr.Unmap().BitLen())
	}
	if network, err := netip.ParsePrefix(host); err == nil && !network.Addr().Is4In6() {
		return network
	}
	return netip.Prefix{}
}

// Covers reports whether the ACL applies to op. An ACL that allows an operation implies the permission to describe the
// resource. An ACL that denies an operation implies nothing.
func (a ACL) Covers(op Operation) bool {
	switch a.Operation {
	case op, All:
		return true
	case Read, Write, Delete, Alter:
		return op == Describe && a.Permission == Allow
	case AlterConfigs:
		return op == DescribeConfigs && a.Permission == Allow
	default:
		return false
	}
}

// SuperUsers returns the principals in a value of super.users. The separator is a semicolon, because the names in
// certificates contain commas.
func SuperUsers(list string) (principals []string) {
	for p := range strings.SplitSeq(list, ";") {
		if p = strings.TrimSpace(p); p != "" {
			principals = append(principals, p)
		}
	}
	return principals
}

// StandardAuthorizer is the authorizer.class.name of a broker that makes the same decisions as this package.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// IsStandard reports whether class is StandardAuthorizer, with or without its package, or its ZooKeeper-era equivalent.
func IsStandard(class string) bool {
	return class == StandardAuthorizer || class == "StandardAuthorizer" || class == "kafka.security.authorizer.AclAuthorizer"
}
