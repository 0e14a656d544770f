// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/plan"
)

// A scope holds what a task is working on right now. Operators read it to learn the topic and offset of their record.
// Errors use it to name the record and the operator that failed.
type scope struct {
	current   plan.Current // the input record, if there is one
	at        plan.At      // the running node, as reported by the nodes
	partition int32
}

// leaveRecord notes that the following work belongs to no input record.
func (sp *scope) leaveRecord() { sp.current = plan.Current{Partition: sp.partition} }
