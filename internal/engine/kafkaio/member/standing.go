// SPDX-License-Identifier: Apache-2.0

package member

// A standing is a member's place in its group.
type standing struct {
	id         string
	generation int32
	forfeited  bool // its partitions are gone, and the client has not said so yet
}

// Stands notes the id and the generation that the client has now. It reports whether the member's partitions are still its
// own. They are not if it has a new id, or has missed a generation: others may have had them in between, even if the next
// round deals them to it again. From then on it owns nothing, and Stands is false until Lost.
func (c *Core) Stands(id string, generation int32) bool {
	s := &c.standing
	if len(c.owned) > 0 && (id != s.id || generation > s.generation+1) {
		s.forfeited = true
		clear(c.owned)
	}
	s.id, s.generation = id, generation
	return !s.forfeited
}

// Lost notes that the client has given up all partitions, and that their tasks are dropped.
func (c *Core) Lost() { c.standing.forfeited = false }
