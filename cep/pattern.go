// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"slices"
	"time"
)

// A Pattern defines which events of one key form a match: a sequence of stages, each with conditions. It is immutable,
// and each method returns a new pattern. Methods that modify a stage apply to the last one.
//
// An invalid pattern is reported when it is used, with the name of the stage.
type Pattern[T any] struct {
	stages    []stage[T]
	within    time.Duration
	skip      Skip
	unbounded bool
	preferred bool
}

// A contiguity says which events may lie between two matched events.
type contiguity uint8

const (
	first   contiguity = iota // for the first stage; in a group, the group's own contiguity applies
	strict                    // no events
	relaxed                   // only events that the next stage does not accept
	free                      // any events
)

// A stage accepts one or more events, or forbids events.
type stage[T any] struct {
	name  string
	how   contiguity // relative to the previous event
	not   bool       // a negation; it covers the next event if strict, else all events up to the next stage
	where condition[T]
	among []Pattern[T] // for a group or alternatives, the nested patterns; the stage then has no condition

	least, most int // repetitions; most is 0 for no limit
	inner       contiguity
	optional    bool
	greedy      bool
	until       condition[T]
	without     *condition[T] // what no event between two repetitions may meet, or nil
	gap         time.Duration // the time limit since the previous event, or 0
	repeatGap   time.Duration // the time limit between repetitions, or 0
}

// An event meets a condition if all its functions return true.
type condition[T any] struct {
	alone []*test[T]
	seen  func(T, Match[T]) bool // nil if the condition does not read the match
	reads []string               // the stages that seen is declared to read
	names []string               // set if the pattern was parsed from text
}

// A test is a function of the event alone. Stages that share a test call it once per event.
type test[T any] struct{ met func(T) bool }

// when returns a condition that calls the given function. If the function is nil, every event meets the condition.
func when[T any](where func(T) bool) condition[T] {
	if where == nil {
		return condition[T]{}
	}
	return condition[T]{alone: []*test[T]{{where}}}
}

func (c condition[T]) isSet() bool { return c.alone != nil || c.seen != nil }

// Begin starts a pattern with a stage of the given name. The stage accepts an event that meets the given condition.
func Begin[T any](name string, where func(T) bool) Pattern[T] {
	return Pattern[T]{}.add(stage[T]{name: name, how: first, where: when(where)})
}

// BeginGroup starts a pattern with a group: a nested pattern that can be repeated or made optional as a whole. Several
// patterns are alternatives, of which one must match.
func BeginGroup[T any](patterns ...Pattern[T]) Pattern[T] {
	return Pattern[T]{}.add(stage[T]{how: first, among: patterns})
}

// Next adds a stage whose event must directly follow the previous one among the events of the key (strict contiguity).
func (p Pattern[T]) Next(name string, where func(T) bool) Pattern[T] {
	return p.add(stage[T]{name: name, how: strict, where: when(where)})
}

// FollowedBy adds a stage that accepts the next event that meets the condition, and skips other events (relaxed
// contiguity).
func (p Pattern[T]) FollowedBy(name string, where func(T) bool) Pattern[T] {
	return p.add(stage[T]{name: name, how: relaxed, where: when(where)})
}

// FollowedByAny adds a stage that accepts any later event that meets the condition. Each such event leads to a match of
// its own (non-deterministic relaxed contiguity).
func (p Pattern[T]) FollowedByAny(name string, where func(T) bool) Pattern[T] {
	return p.add(stage[T]{name: name, how: free, where: when(where)})
}

// NextGroup is [Pattern.Next] for a group or alternatives: see [BeginGroup].
func (p Pattern[T]) NextGroup(patterns ...Pattern[T]) Pattern[T] {
	return p.add(stage[T]{how: strict, among: patterns})
}

// FollowedByGroup is [Pattern.FollowedBy] for a group or alternatives: see [BeginGroup].
func (p Pattern[T]) FollowedByGroup(patterns ...Pattern[T]) Pattern[T] {
	return p.add(stage[T]{how: relaxed, among: patterns})
}

// FollowedByAnyGroup is [Pattern.FollowedByAny] for a group or alternatives: see [BeginGroup].
func (p Pattern[T]) FollowedByAnyGroup(patterns ...Pattern[T]) Pattern[T] {
	return p.add(stage[T]{how: free, among: patterns})
}

// NotNext requires that the next event does not meet the condition.
func (p Pattern[T]) NotNext(name string, where func(T) bool) Pattern[T] {
	return p.add(stage[T]{name: name, how: strict, not: true, where: when(where)})
}

// NotFollowedBy requires that no event meets the condition, up to the event of the next stage. At the end of a pattern
// it needs [Pattern.Within], and the match is emitted when that time has passed.
func (p Pattern[T]) NotFollowedBy(name string, where func(T) bool) Pattern[T] {
	return p.add(stage[T]{name: name, how: relaxed, not: true, where: when(where)})
}

func (p Pattern[T]) add(s stage[T]) Pattern[T] {
	s.least, s.most, s.inner = 1, 1, relaxed
	p.stages = append(slices.Clip(p.stages), s)
	return p
}

// last returns p with its last stage changed.
func (p Pattern[T]) last(change func(s *stage[T])) Pattern[T] {
	p.stages = slices.Clone(p.stages)
	change(&p.stages[len(p.stages)-1])
	return p
}

// With adds a further condition to the stage. This condition can read the events matched so far.
func (p Pattern[T]) With(where func(event T, m Match[T]) bool) Pattern[T] {
	return p.last(func(s *stage[T]) { s.where.seen = where })
}

// Times repeats the stage exactly n times.
func (p Pattern[T]) Times(n int) Pattern[T] { return p.Between(n, n) }

// Between repeats the stage any number of times in the range [least, most].
func (p Pattern[T]) Between(least, most int) Pattern[T] {
	return p.last(func(s *stage[T]) { s.least, s.most = least, most })
}

// OneOrMore repeats the stage once or more.
func (p Pattern[T]) OneOrMore() Pattern[T] { return p.AtLeast(1) }

// AtLeast repeats the stage n times or more.
func (p Pattern[T]) AtLeast(n int) Pattern[T] {
	return p.last(func(s *stage[T]) { s.least, s.most = n, 0 })
}

// Optional lets a match skip the stage.
func (p Pattern[T]) Optional() Pattern[T] {
	return p.last(func(s *stage[T]) { s.optional = true })
}

// Greedy makes a repeated stage accept every event that it can, even if the next stage would accept it too.
func (p Pattern[T]) Greedy() Pattern[T] {
	return p.last(func(s *stage[T]) { s.greedy = true })
}

// Consecutive allows no other events between the repetitions of the stage. Default: events that do not match are
// skipped.
func (p Pattern[T]) Consecutive() Pattern[T] {
	return p.last(func(s *stage[T]) { s.inner = strict })
}

// Combinations lets the repetitions of the stage skip events that they could accept. Each choice leads to a match of
// its own, so the number of matches doubles with each event.
func (p Pattern[T]) Combinations() Pattern[T] {
	return p.last(func(s *stage[T]) { s.inner = free })
}

// Without requires that no event between two repetitions of the stage meets the condition: "three cancellations, and no
// completed trip between them" is Times(3).Without(completed). Default: any event may be skipped.
func (p Pattern[T]) Without(where func(T) bool) Pattern[T] {
	return p.last(func(s *stage[T]) { s.without = new(when(where)) })
}

// Until ends the repetitions of the stage before the first event that meets the condition.
func (p Pattern[T]) Until(where func(T) bool) Pattern[T] {
	return p.last(func(s *stage[T]) { s.until.alone = when(where).alone })
}

// UntilSeen is like [Pattern.Until], with a condition that can read the events matched so far.
func (p Pattern[T]) UntilSeen(where func(event T, m Match[T]) bool) Pattern[T] {
	return p.last(func(s *stage[T]) { s.until.seen = where })
}

// WithinPrevious requires that the stage's event comes less than d after the previous event. Default: no limit.
func (p Pattern[T]) WithinPrevious(d time.Duration) Pattern[T] {
	return p.last(func(s *stage[T]) { s.gap = d })
}

// WithinRepeats requires that two repetitions of the stage are less than d apart. Default: no limit.
func (p Pattern[T]) WithinRepeats(d time.Duration) Pattern[T] {
	return p.last(func(s *stage[T]) { s.repeatGap = d })
}

// Within requires that the first and the last event of a match are less than d apart. A partial match times out after
// that.
func (p Pattern[T]) Within(d time.Duration) Pattern[T] {
	p.within = d
	return p
}

// Unbounded confirms that partial matches may wait forever. A pattern needs Unbounded, [Pattern.Within] or a [Limit].
// Otherwise it is rejected, because its state could grow with each event that starts a match.
func (p Pattern[T]) Unbounded() Pattern[T] {
	p.unbounded = true
	return p
}

// Preferred emits at most one match per starting event, as SQL's MATCH_RECOGNIZE does. It prefers:
//   - the first alternative that leads to a match;
//   - an optional stage that accepts an event;
//   - as many repetitions as possible with [Pattern.Greedy], and otherwise as few as possible.
//
// A match waits until no better one is possible. The next match starts after its last event, unless
// [Pattern.AfterMatch] sets another strategy. With [SkipToNext], each event can start a match.
func (p Pattern[T]) Preferred() Pattern[T] {
	p.preferred = true
	return p
}

// AfterMatch sets the skip strategy, which decides with which events further matches may start. Default: [NoSkip], or
// [SkipPastLast] with [Pattern.Preferred].
func (p Pattern[T]) AfterMatch(s Skip) Pattern[T] {
	p.skip = s
	return p
}
