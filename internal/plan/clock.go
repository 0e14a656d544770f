// SPDX-License-Identifier: Apache-2.0

package plan

// A Clock holds the watermark of one operator: the event time that the operator has reached. Every record of an
// upstream source advances the clock, even if it does not reach the operator. The task's other inputs do not.
type Clock struct {
	Now  int64                 // NoTime before the first record
	Due  int64                 // when Run is called; math.MaxInt64: never
	Run  func(now int64) error // must set the next Due
	Node *Node
	Watermark
}

// See advances the clock with the time of a record, and reports whether Run is due.
func (c *Clock) See(at int64) (due bool) {
	c.Now = max(c.Now, c.With(at))
	return c.Due <= c.Now
}

// Ring advances the clock with the time of a record, and calls Run if it is due. An operator that must finish due work
// before it processes a record calls Ring for each record. Otherwise Run is called after the record.
func (c *Clock) Ring(at int64) error {
	if !c.See(at) {
		return nil
	}
	return c.Run(c.Now)
}

// Before makes sure that Run is due no later than at.
func (c *Clock) Before(at int64) { c.Due = min(c.Due, at) }

// Portions returns the [Portions] for an operator that uses this clock to decide which rows are due.
func (c *Clock) Portions(crowded func(rows int) int64) Portions {
	return Portions{Rest: func() error { return c.Ring(c.Now) }, Crowded: crowded, Clock: c}
}
