// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/plan"
)

// A caller runs functions of operators outside of a record, such as punctuations and commit hooks. It gives the
// function its operator's stream time, and applies the operator's error policy to a panic.
type caller struct {
	scope   *scope
	streams *streamClocks
	policy  *errorPolicy
	queues  *orderingQueues // may be nil
}

// run calls a function of a node outside of a record. A panic is attributed to that node.
func (oc *caller) run(n *plan.Node, fn func() error) (err error) {
	oc.scope.at.Resume(int32(n.ID))
	stream := oc.streams.running
	oc.streams.running = oc.streams.of(n)
	defer func() {
		if v := recover(); v != nil {
			err = oc.policy.panicked(v)
		}
		oc.streams.running = stream
	}()
	if err := fn(); err != nil {
		return oc.policy.asRecordError(err)
	}
	return nil
}

// runInOrder is like run, but delays fn until all earlier records have reached n. Records may still be on their way if
// a concurrent operator is upstream of n: see [orderingQueues].
func (oc *caller) runInOrder(n *plan.Node, fn func() error) error {
	if level := oc.queues.level(n); level > 0 {
		return oc.queues.send(oc.queues.newEntry(n, level, heldFunc(fn)), 0)
	}
	return oc.run(n, fn)
}

// A heldFunc is a function that waits in an ordering queue like a record.
type heldFunc func() error

func (f heldFunc) Forward() error { return f() }
