// SPDX-License-Identifier: Apache-2.0

package plan

// Portions lets an operator process due rows in chunks, because one record can make millions of rows due. The task
// commits between chunks, and takes no new record until the operator has finished. The operator sets the first group of
// fields and calls [Env.InPortions].
type Portions struct {
	// Rest resumes the work on the due rows. It is also called after a restart.
	Rest func() error
	// Crowded returns the time at which about the given number of rows may be due, or math.MaxInt64. Once a record
	// reaches that time, the task calls Rest before it passes the record to any operator. An operator sets Crowded if
	// it must handle due rows before the record that makes them due. Without Crowded, the operator processes the record
	// first, and can stop only between the due rows that follow.
	Crowded func(rows int) int64
	// Clock is the clock to which Crowded refers. Nil: stream time.
	Clock *Clock
	// Expires is true if the due rows are expired rows of a table. No other operator can observe when they are deleted:
	// expiry runs before the operator that writes the table, and joins skip expired rows.
	Expires bool

	// Stopped is true while a call of Rest is pending. An operator that has finished the work on its own may reset it.
	Stopped bool
	// Left is the number of rows that remain in this chunk.
	Left int
	// Stop sets Stopped if the operator may stop at this point, and reports whether it did.
	Stop func() bool
}

// EndsAfter counts rows that the operator has finished, and reports whether the operator must return. It returns false
// for a nil p.
func (p *Portions) EndsAfter(rows int) bool {
	if p == nil {
		return false
	}
	p.Left -= rows
	return p.Left <= 0 && p.Stop()
}
