// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
)

// A Pattern makes a source read all topics whose names match.
type Pattern struct {
	Expr    string // as the user wrote it; sources with equal expressions read the same topics
	Matches func(topic string) bool
}

// dirName returns a name for the pattern, which task names and directories use in place of a topic name. It contains a
// tilde, so it cannot collide with a topic.
func (p *Pattern) dirName() string {
	plain := strings.Map(func(r rune) rune {
		if CheckName(string(r)) == nil || r == '.' {
			return r
		}
		return '_'
	}, p.Expr)
	h := fnv.New32a()
	_, _ = h.Write([]byte(p.Expr))
	return fmt.Sprintf("%s~%08x", plain[:min(len(plain), 80)], h.Sum32())
}

// Matches maps each pattern expression to the sorted names of the topics that it matched at one time.
type Matches map[string][]string

// Equal reports whether m and other hold the same topics.
func (m Matches) Equal(other Matches) bool {
	return maps.EqualFunc(m, other, slices.Equal[[]string])
}

// Of returns the topics that a source reads.
func (m Matches) Of(n *Node) []string {
	switch {
	case n.Pattern != nil:
		return m[n.Pattern.Expr]
	case n.Kind == Source:
		return []string{n.Topic}
	}
	return nil
}

// Topics returns the distinct topics that the sub-topology reads, in the order of its sources.
func (s *Sub) Topics(m Matches) []string {
	var topics []string
	for _, n := range s.Sources {
		for _, t := range m.Of(n) {
			if !slices.Contains(topics, t) {
				topics = append(topics, t)
			}
		}
	}
	return topics
}

// Patterns returns the distinct pattern expressions of the sub-topology, in the order of its sources.
func (s *Sub) Patterns() []string {
	var exprs []string
	for _, n := range s.Sources {
		if n.Pattern != nil && !slices.Contains(exprs, n.Pattern.Expr) {
			exprs = append(exprs, n.Pattern.Expr)
		}
	}
	return exprs
}

// Reads reports whether n is a source that reads topic.
func (n *Node) Reads(topic string) bool {
	if n.Pattern != nil {
		return n.Pattern.Matches(topic)
	}
	return n.Kind == Source && n.Topic == topic
}

// reads describes the topic or pattern of a source, for messages.
func (n *Node) reads() string {
	if n.Pattern != nil {
		return fmt.Sprintf("pattern %q", n.Pattern.Expr)
	}
	return fmt.Sprintf("topic %q", n.Topic)
}

// origin identifies the topic or pattern of a source. Sources with equal origins read the same topics.
func (n *Node) origin() string {
	if n.Pattern != nil {
		return "~" + n.Pattern.Expr
	}
	return n.Topic
}

// Patterns returns the distinct pattern expressions of all sub-topologies, in order.
func (p *Plan) Patterns() []string {
	var exprs []string
	for _, s := range p.Subs {
		exprs = append(exprs, s.Patterns()...)
	}
	return exprs
}

// HasPatterns reports whether any source has a pattern.
func (p *Plan) HasPatterns() bool { return len(p.Patterns()) > 0 }

// Match resolves each pattern against the given topics, and also returns the topics that several patterns match. A
// pattern never matches a topic for which [Plan.Private] is true.
func (p *Plan) Match(topics []string) (Matches, []Overlap) {
	m := Matches{}
	first := map[string]*Node{} // the first source that matches each topic
	topics = slices.Sorted(slices.Values(topics))
	seen := map[string]bool{}
	var overlaps []Overlap
	for _, s := range p.Subs {
		for _, n := range s.Sources {
			if n.Pattern == nil || seen[n.Pattern.Expr] {
				continue
			}
			seen[n.Pattern.Expr] = true
			for _, t := range topics {
				if !n.Pattern.Matches(t) || p.Private(t) {
					continue
				}
				if f := first[t]; f != nil {
					overlaps = append(overlaps, Overlap{t, fmt.Sprintf(
						"matches pattern %q (at %s) and pattern %q (at %s), and a topic has one source: let the patterns exclude each other",
						f.Pattern.Expr, f.Site, n.Pattern.Expr, n.Site)})
					continue
				}
				first[t] = n
				m[n.Pattern.Expr] = append(m[n.Pattern.Expr], t)
			}
		}
	}
	return m, overlaps
}

// An Overlap is a topic that two patterns match.
type Overlap struct {
	Topic   string
	Problem string // an error message, to follow the topic's name
}

// Private reports whether a topic is internal to the brokers (its name begins with two underscores) or to the
// application, including its earlier versions.
func (p *Plan) Private(topic string) bool {
	return strings.HasPrefix(topic, "__") || topic == p.Replays() || strings.HasPrefix(topic, p.App+"-") &&
		(strings.HasSuffix(topic, "-changelog") || strings.HasSuffix(topic, "-repartition"))
}

// checkPatterns finds topics that a pattern matches and another source reads.
func (g *Graph) checkPatterns() []error {
	var errs []error
	for _, n := range g.Nodes {
		if n.Pattern == nil {
			continue
		}
		reported := map[string]bool{}
		for _, other := range g.Nodes {
			if other.Kind != Source || other.Pattern != nil || other.Internal || reported[other.Topic] || !n.Pattern.Matches(other.Topic) {
				continue
			}
			reported[other.Topic] = true
			errs = append(errs, fmt.Errorf("%s: pattern %q matches topic %q, which is read at %s as well: a topic has one source",
				n.Place(), n.Pattern.Expr, other.Topic, other.Place()))
		}
	}
	return errs
}
