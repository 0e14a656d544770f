// SPDX-License-Identifier: Apache-2.0

package acl

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Type is a kind of resource. Its value is the protocol's code.
type Type kmsg.ACLResourceType

// The types of resources.
const (
	AnyType Type = iota + 1 // in filters only
	TopicType
	GroupType
	ClusterType
	TransactionalIDType
	DelegationTokenType
	UserType
)

var typeNames = [...]string{"Unknown", "Any", "Topic", "Group", "Cluster", "TransactionalId", "DelegationToken", "User"}

// String returns the name in Kafka's documentation.
func (t Type) String() string { return nameOf(typeNames[:], int(t)) }

// ParseType returns the named type. It ignores case, "-" and "_".
func ParseType(name string) (Type, error) {
	i, err := parseName("type of resource", typeNames[TopicType:], name)
	return TopicType + Type(i), err
}

// Operations returns the operations that apply to resources of the type.
func (t Type) Operations() []Operation {
	switch t {
	case TopicType:
		return []Operation{Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs}
	case GroupType:
		return []Operation{Read, Delete, Describe, DescribeConfigs, AlterConfigs}
	case ClusterType:
		return []Operation{Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite}
	case TransactionalIDType:
		return []Operation{Write, Describe, TwoPhaseCommit}
	case DelegationTokenType:
		return []Operation{Describe}
	case UserType:
		return []Operation{CreateTokens, DescribeTokens}
	default:
		return nil
	}
}

// A Resource is the object of an operation. It need not exist.
type Resource struct {
	Type Type
	Name string
}

// Topic returns the resource of a topic.
func Topic(name string) Resource { return Resource{TopicType, name} }

// Group returns the resource of a group of any protocol.
func Group(id string) Resource { return Resource{GroupType, id} }

// TransactionalID returns the resource of a transactional id.
func TransactionalID(id string) Resource { return Resource{TransactionalIDType, id} }

// Cluster returns the only resource of its type.
func Cluster() Resource { return Resource{ClusterType, "kafka-cluster"} }

// String returns the type and the quoted name, truncated to 255 characters.
func (r Resource) String() string {
	if r.Type == ClusterType {
		return r.Type.String()
	}
	return fmt.Sprintf("%v %.255s", r.Type, fmt.Sprintf("%.255q", r.Name))
}
