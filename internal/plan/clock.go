// SPDX-License-Identifier: Apache-2.0

package plan

// A Clock has the watermark of a step. The records of the sources before the step move it, also those that do not reach
// the step, and the other inputs of its task do not.
type Clock struct {
	Now  int64                 // NoTime before the first record
	Due  int64                 // when Run is called; math.MaxInt64: never
	Run  func(now int64) error // sets Due anew
	Node *Node
	Watermark
}

// See notes the time of a record, and reports whether Run is due.
func (c *Clock) See(at int64) (due bool) {
	c.Now = max(c.Now, c.With(at))
	return c.Due <= c.Now
}

// Ring notes the time of a record, and calls Run if that is due. A step that has something to end before a
// record does so with each; otherwise that happens behind the record.
func (c *Clock) Ring(at int64) error {
	if !c.See(at) {
		return nil
	}
	return c.Run(c.Now)
}

// Before has Run called at a time, if that is earlier.
func (c *Clock) Before(at int64) { c.Due = min(c.Due, at) }

// Portions returns those of a step whose rows fall due by this clock.
func (c *Clock) Portions(crowded func(rows int) int64) Portions {
	return Portions{Rest: func() error { return c.Ring(c.Now) }, Crowded: crowded, Clock: c}
}
