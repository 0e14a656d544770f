// SPDX-License-Identifier: Apache-2.0

package acl

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An Operation is done to a resource. Its number is that of the protocol.
type Operation kmsg.ACLOperation

// The operations.
const (
	AnyOperation Operation = iota + 1 // in filters only
	All                               // in ACLs and filters only
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

var operationNames = [...]string{
	"Unknown", "Any", "All", "Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction",
	"DescribeConfigs", "AlterConfigs", "IdempotentWrite", "CreateTokens", "DescribeTokens", "TwoPhaseCommit",
}

// String returns the name in Kafka's documentation.
func (o Operation) String() string { return nameOf(operationNames[:], int(o)) }

func nameOf(names []string, i int) string {
	if i < 0 || i >= len(names) {
		return strconv.Itoa(i)
	}
	return names[i]
}
