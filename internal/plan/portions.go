// SPDX-License-Identifier: Apache-2.0

package plan

// Portions let a step interrupt its work on due rows, of which one record can bring millions. The task commits in between,
// and takes no record until the step has finished. The step sets the first group of fields and calls [Env.InPortions].
type Portions struct {
	// Rest goes on with the due rows. It is also called after a restart.
	Rest func() error
	// Crowded is set by a step whose due rows come before the record. It returns the time at which about so many may be
	// due, or math.MaxInt64. The task then calls Rest before it passes the record to any step.
	// Without Crowded, the step takes the record whole, and stops only where the due rows would follow it.
	Crowded func(rows int) int64
	// Clock has the time of Crowded. Nil: that is stream time.
	Clock *Clock
	// Expires says that the due rows are those of a table. The step runs before its sibling that writes them, and the
	// lookups of joins skip expired rows, so neither sees when it deletes them.
	Expires bool

	// Stopped says that a call of Rest is to come. A step that has done the rest by itself may reset it.
	Stopped bool
	// Left is the number of rows that remain of this portion.
	Left int
	// Stop sets Stopped if the step may stop now, and reports whether it has.
	Stop func() bool
}

// EndsAfter counts rows that the step is done with, and reports whether it must return. A nil p never ends.
func (p *Portions) EndsAfter(rows int) bool {
	if p == nil {
		return false
	}
	p.Left -= rows
	return p.Left <= 0 && p.Stop()
}
