// SPDX-License-Identifier: Apache-2.0

package task

import (
	"github.com/millrace/millrace/internal/plan"
)

// DropCounts counts the records that the operators of a task have not processed, such as late records or records
// without a key. Only the task's goroutine may use it.
type DropCounts struct {
	counts map[drop]*dropCount
	last   *dropCount // saves the lookup: an inner join may drop most of its records
	total  int64

	lateRouted      map[*plan.Node]int64 // late records sent to a late-record stream, by the operator that rejected them
	lateRoutedTotal int64
}

// A Drop identifies where and why records were dropped.
type Drop struct {
	Node   string // the operator: its kind, its name and its source location
	Reason string
}

// drop is a Drop with the node in place of its description, which is too costly to build for each dropped record.
type drop struct {
	node   *plan.Node
	reason string
}

// A dropCount is how many records were dropped in one place for one reason.
type dropCount struct {
	key        drop
	all        int64
	unreported int64    // the part of all since the last call of Unreported
	lateness   Lateness // of the unreported records, if the reason is Late
}

// add counts dropped records.
func (dc *DropCounts) add(n *plan.Node, reason string, count int64) *dropCount {
	key, c := drop{n, reason}, dc.last
	if c == nil || c.key != key {
		if c = dc.counts[key]; c == nil {
			c = &dropCount{key: key}
			dc.counts[key] = c
		}
		dc.last = c
	}
	c.all += count
	c.unreported += count
	dc.total += count
	return c
}

// Total returns the total number of records that operators have dropped.
func (dc *DropCounts) Total() int64 { return dc.total }

// ByOperator returns the number of dropped records by operator and reason.
func (dc *DropCounts) ByOperator() map[Drop]int64 {
	drops := make(map[Drop]int64, len(dc.counts))
	for d, c := range dc.counts {
		drops[Drop{Describe(d.node), d.reason}] += c.all
	}
	return drops
}

// Unreported calls each for every operator and reason with drops since the previous call. It passes their number and,
// for late records, a histogram of their delays.
func (dc *DropCounts) Unreported(each func(d Drop, records int64, late *Lateness)) {
	for d, c := range dc.counts {
		if c.unreported > 0 {
			each(Drop{Describe(d.node), d.reason}, c.unreported, &c.lateness)
			c.unreported, c.lateness = 0, Lateness{}
		}
	}
}

// LateRouted returns the number of records that were too late for an operator, and were sent to its late-record stream
// instead of being dropped.
func (dc *DropCounts) LateRouted() int64 { return dc.lateRoutedTotal }

// LateRoutedByOperator returns the same count as [DropCounts.LateRouted], by operator.
func (dc *DropCounts) LateRoutedByOperator() map[string]int64 {
	taken := make(map[string]int64, len(dc.lateRouted))
	for n, count := range dc.lateRouted {
		taken[Describe(n)] += count
	}
	return taken
}
