// SPDX-License-Identifier: Apache-2.0

package acl

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An Operation is an action on a resource. Its value is the protocol's code.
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

// ParseOperation returns the named operation. It ignores case, "-" and "_".
func ParseOperation(name string) (Operation, error) {
	i, err := parseName("operation", operationNames[All:], name)
	return All + Operation(i), err
}

func parseName(kind string, names []string, name string) (int, error) {
	plain := strings.NewReplacer("-", "", "_", "").Replace(name)
	i := slices.IndexFunc(names, func(n string) bool { return strings.EqualFold(n, plain) })
	if i < 0 {
		return 0, fmt.Errorf("unknown %s %.100q: want one of %s", kind, name, strings.Join(names, ", "))
	}
	return i, nil
}
