// SPDX-License-Identifier: Apache-2.0

package cep

// check validates a pattern, and numbers its stages.
func (c *compiler[T]) check(p Pattern[T]) {
	if len(p.stages) == 0 {
		c.fail("the pattern is empty: begin it with cep.Begin")
		return
	}
	c.checkStages(p.stages)
	if p.skip.stage != "" {
		for i := range p.stages {
			if p.stages[i].name == p.skip.stage && !p.stages[i].not {
				c.target = c.number[p.skip.stage]
			}
		}
		if c.target < 0 {
			c.fail("AfterMatch names stage %q, which the pattern does not have outside of groups", p.skip.stage)
		}
	}
}

func (c *compiler[T]) checkStages(stages []stage[T]) {
	for i := range stages {
		s := &stages[i]
		for _, p := range s.among {
			if len(p.stages) == 0 {
				c.fail("a group is empty")
				continue
			}
			c.checkStages(p.stages)
			if p.within > 0 || p.skip.kind != noSkip || p.preferred || p.unbounded {
				c.fail("a group cannot have Within, AfterMatch, Preferred or Unbounded, which are for the whole pattern")
			}
		}
		if s.among == nil {
			if s.name == "" {
				c.fail("a stage has no name")
			} else if _, twice := c.number[s.name]; twice {
				c.fail("two stages are called %q", s.name)
			}
			c.number[s.name] = int32(len(c.stages))
			c.stages = append(c.stages, s.name)
		}
		repeats := s.least != 1 || s.most != 1
		switch {
		case s.not && i == 0:
			c.fail("stage %q: a pattern cannot begin with a negation", s.name)
		case s.not && (repeats || s.greedy):
			c.fail("stage %q: a negation cannot be repeated", s.name)
		case s.not && s.optional:
			c.fail("stage %q: a negation cannot be optional", s.name)
		case s.until.isSet() && s.most != 0:
			c.fail("stage %q: Until needs a repetition without an upper limit, such as OneOrMore; to forbid events between repetitions, use Without", s.name)
		case s.without != nil && s.most == 1:
			c.fail("stage %q: Without needs a repetition; to forbid events between two stages, use NotFollowedBy", s.name)
		case s.greedy && s.among != nil && !c.preferred:
			c.fail("a group cannot be greedy")
		case s.greedy && !repeats:
			c.fail("stage %q: Greedy needs a repetition", s.name)
		case s.least < 0 || s.most < 0 || s.most > 0 && s.most < s.least:
			c.fail("stage %q: it cannot repeat %d to %d times", s.name, s.least, s.most)
		}
	}
}
