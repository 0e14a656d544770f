// SPDX-License-Identifier: Apache-2.0

package member

// A standing is a member's identity in its group.
type standing struct {
	id         string
	generation int32
	forfeited  bool // its partitions are gone, but the client has not reported the loss yet
}

// Stands records the client's current member id and generation, and reports whether the member still owns its
// partitions. A member that has a new id or has missed a generation has lost them, even if the next rebalance assigns
// them to it again: other members may have owned them in between. From then on the member owns nothing, and Stands
// returns false until Lost is called.
func (c *Core) Stands(id string, generation int32) bool {
	s := &c.standing
	if len(c.owned) > 0 && (id != s.id || generation > s.generation+1) {
		s.forfeited = true
		clear(c.owned)
	}
	s.id, s.generation = id, generation
	return !s.forfeited
}

// Lost records that the client has given up all partitions, and that their tasks are dropped.
func (c *Core) Lost() { c.standing.forfeited = false }
