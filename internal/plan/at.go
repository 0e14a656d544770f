// SPDX-License-Identifier: Apache-2.0

package plan

// An At tracks which node of a task is running, so that panics and elapsed time can be attributed to that node.
type At struct {
	Node int32 // the ID of the running node
	// Timer is set while a record is being timed, and is called before Node changes. begins is true if the next node
	// starts on a record, and false if it resumes after its downstream nodes have returned. For all other records Timer
	// is nil, which costs one comparison per node.
	Timer func(next int32, begins bool)
}

// Enter records that a node starts processing a record.
func (a *At) Enter(id int32) {
	if a.Timer != nil {
		a.Timer(id, true)
	}
	a.Node = id
}

// Resume records that a node continues after its downstream nodes have returned, or runs without a record.
func (a *At) Resume(id int32) {
	if a.Timer != nil {
		a.Timer(id, false)
	}
	a.Node = id
}
