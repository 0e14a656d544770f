// SPDX-License-Identifier: Apache-2.0

package plan

// An At tracks which node of a task is running, so that panics and elapsed time can be attributed to that node.
type At struct {
	Node int32 // the ID of the running node
	// Timer is set while a record is being timed, and is called before Node changes. begins is true if the next node
	// starts on a record, and false if it resumes after its downstream nodes have returned. For all other records Timer
	// is nil, which costs one comparison per node.
	Timer func(next int32, begins bool)
	// Tracer is set while somebody follows a key. It changes only between records.
	Tracer   Tracer
	diverted bool // between the two calls of Diverts for one record
}

// Diverts reports whether a node must pass its record to the Tracer first, and then call its own entry again. That
// second call of Diverts returns false. Without a Tracer, this costs one comparison.
func (a *At) Diverts() bool {
	if a.Tracer == nil {
		return false
	}
	a.diverted = !a.diverted
	return a.diverted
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
