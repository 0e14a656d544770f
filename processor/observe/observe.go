// SPDX-License-Identifier: Apache-2.0

// Package observe declares the values that a running task hands to a program: task ids, errors, and the records that
// interceptors and traces see. The engine creates them and cannot import package processor, so they are declared here.
// Package processor has an alias for each, and a program need not import this package.
package observe

import "fmt"

// A TaskID identifies a task: one partition of the inputs of one sub-topology.
type TaskID struct {
	Sub       string // the sub-topology, named after the topic of its first source
	Partition int32
}

// String returns the id as it appears in logs and directory names, such as "lines-3".
func (id TaskID) String() string { return fmt.Sprintf("%s-%d", id.Sub, id.Partition) }
