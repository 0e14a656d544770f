// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"cmp"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/kstream"
)

// Rules says where [DetectFrom] reads its patterns, and what they may use.
type Rules[T any] struct {
	// Topic has the rules. A record's key is the name of a rule, and its value is a [Rule] as JSON. The topic has one
	// partition and keeps all its records. The application creates it if it is missing. Required.
	Topic string
	// Conditions are the conditions that every rule can name. Default: none.
	Conditions Conditions[T]
	// Language compiles the conditions that a rule defines itself. Default: none, so a rule with conditions of its own
	// is rejected.
	Language Language[T]
	// MaxWithin is the longest time that a rule may give after "within". A match can wait that long for a better one, so
	// windows after the detection close that much later. Default: 24 hours.
	MaxWithin time.Duration
}

const defaultMaxWithin = 24 * time.Hour

// A Language compiles an expression into a condition. It and its conditions must be safe for concurrent use, and must
// give the same result whenever they get the same arguments.
type Language[T any] func(expression string) (Condition[T], error)

// A Rule is one version of a pattern, as a record of [Rules.Topic] holds it. Publish it with
// topic.JSON[string, cep.Rule], or as text of at most 16 KiB:
//
//	{"version": 2, "from": "2027-03-01T00:00:00Z", "pattern": "small{3} -> large within 10m"}
type Rule struct {
	// Version must be higher than the rule's earlier versions, including those whose pattern was rejected. Default: one
	// more than the highest.
	Version int64 `json:"version,omitzero"`
	// From is the event time from which the version starts matches. A time before the record's timestamp has no effect.
	// Default: the record's timestamp.
	From time.Time `json:"from,omitzero"`
	// Pattern is in the syntax of [Parse]. Required unless Off is set.
	Pattern string `json:"pattern,omitzero"`
	// Conditions are expressions in [Rules.Language], by the names that Pattern uses. Default: none.
	Conditions map[string]string `json:"conditions,omitempty"`
	// Description is shown with the rule. Default: none.
	Description string `json:"description,omitzero"`
	// Off ends the rule, as a tombstone does. Default: false.
	Off bool `json:"off,omitzero"`
}

var _ = rulebook.Rule(Rule{}) // the twins have the same fields

// DetectFrom is like [DetectAll], with patterns that are read from a topic while the application runs.
//
//	alerts := cep.DetectFrom(payments.GroupByKey(), "fraud", cep.Rules[Payment]{Topic: "rules", Conditions: named}, toAlert)
//
// A match starts under the version that holds at the time of its first event, and finishes under that version even if
// the rule changes or ends meanwhile. [Match.Pattern], [Match.Version] and [Match.Since] identify the version. So a
// replay finds the same matches, provided that each record reached the topic before the first event that it covers was
// matched. The wait of [Lateness] normally ensures that.
//
// No rule stops the application:
//   - A record that is invalid is rejected and logged, and the rule's earlier version stays. The store name + "-rules"
//     has each rule's latest version, and the reason for a rejection.
//   - A pattern needs "within", unless the detection has a [Limit]. It can have 100 stages, and about 500 events with
//     its repetitions unrolled.
//   - A condition that panics is not met. A skip with "or fail" that fails discards the key's partial matches.
//   - A key can have 10,000 partial matches of a version, or the number of the Limit. Those of all rules together can
//     have 900 KB of events, where an event counts for each partial match that has it. Beyond that, the version that has
//     the most loses its oldest.
//
// The console and "millrace rules" show these failures and drops for each rule. A panic in the given function is a
// failure of the program, and the error policy applies. So the function should accept any stage names.
func DetectFrom[K, V, R any](s *kstream.Grouped[K, V], name string, rules Rules[V], of func(Match[V]) R, options ...OptionFor[V]) *kstream.KStream[K, R] {
	return only(detectFrom(s, name, rules, settingsOf(options)), false, of)
}

// DetectFromExpired is like [DetectFrom], and also returns the stream of the partial matches that timed out.
func DetectFromExpired[K, V, R, X any](s *kstream.Grouped[K, V], name string, rules Rules[V], of func(Match[V]) R, expired func(Match[V]) X, options ...OptionFor[V]) (*kstream.KStream[K, R], *kstream.KStream[K, X]) {
	found := detectFrom(s, name, rules, settingsOf(append(options, withExpired)))
	return only(found, false, of), only(found, true, expired)
}

func detectFrom[K, V any](s *kstream.Grouped[K, V], name string, rules Rules[V], o settings) *kstream.KStream[K, found[V]] {
	in := *(*flow.Handle)(s).Stream()
	rules.MaxWithin = cmp.Or(rules.MaxWithin, defaultMaxWithin)
	c := newRuleCompiler(rules, o.limit > 0)
	p := &patternSource[V]{rules: c, longest: rules.MaxWithin.Milliseconds(), bounded: o.limit == 0}
	switch {
	case len(o.drains) > 0 || o.drop:
		p.err = errors.New("DetectFrom takes neither Drain nor DropChanged: the partial matches of a changed rule always finish")
	case rules.MaxWithin < 0:
		p.err = errors.New("Rules.MaxWithin is negative")
	}
	p.book = rulebook.Add(in.T, name, rules.Topic, c.dialect(), c.check)
	return detect[K](in, name, p, o)
}
