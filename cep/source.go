// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/dsl/rowcodec"
	"github.com/millrace/millrace/internal/plan"
)

// A patternSource supplies the patterns of a detection: either fixed ones, or the rules of a topic.
type patternSource[T any] struct {
	fixed  []*machine[T] // in name order, followed by the old patterns given to [Drain]
	starts int           // how many of the fixed machines start matches
	drop   bool          // see [DropChanged]

	rules *ruleCompiler[T]
	book  *plan.Store

	longest int64 // the longest Within, in ms
	bounded bool  // every pattern has a Within
	err     error // why the patterns cannot be used
}

// fixedPatterns compiles the patterns of a program.
func fixedPatterns[T any](all Patterns[T], o *settings) *patternSource[T] {
	s := &patternSource[T]{starts: len(all), drop: o.drop, bounded: true}
	if len(all) == 0 {
		s.err = errors.New("there is no pattern to detect")
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		s.add(name, all[name], o.limit > 0)
	}
	for _, was := range o.drains {
		if p, ok := was.pattern.(Pattern[T]); ok {
			s.add(was.name, p, o.limit > 0)
		} else {
			s.err = errors.Join(s.err, fmt.Errorf("Drain: pattern %q has another event type than the stream", was.name))
		}
	}
	if s.err != nil {
		return &patternSource[T]{err: s.err}
	}
	return s
}

func (s *patternSource[T]) add(name string, p Pattern[T], limited bool) {
	m, err := compile(name, p)
	if err == nil && p.within <= 0 && !p.unbounded && !limited {
		err = errors.New("partial matches could wait forever: give the pattern Within or Unbounded, or pass the option cep.Limit")
	}
	if err != nil {
		s.err = errors.Join(s.err, fmt.Errorf("pattern %q: %w", name, err))
		return
	}
	m.position = len(s.fixed)
	s.fixed, s.longest, s.bounded = append(s.fixed, m), max(s.longest, m.within), s.bounded && m.within > 0
}

// format names the format of the rows.
func (s *patternSource[T]) format() string {
	if s.rules != nil {
		return "rules"
	}
	return "pattern"
}

// stamps lists the names and fingerprints of the fixed patterns, for the description of the store.
func (s *patternSource[T]) stamps() string {
	var all []string
	for _, m := range s.fixed {
		all = append(all, fmt.Sprintf("pattern %q #%016x", m.pattern, m.fingerprint))
	}
	return strings.Join(all, ";")
}

// errChanged means that stored partial matches belong to no pattern of the program.
var errChanged = errors.New("partial matches of a pattern that was changed or removed: finish them with cep.Drain, " +
	"discard them with cep.DropChanged, or give the detection another name")

// find returns the machine of stored partial matches, or nil to discard them. For a rule, it reads the source from
// their start. The partial matches of a rule are discarded if the program no longer has one of its conditions.
func (s *patternSource[T]) find(fingerprint uint64, body *rowcodec.Reader) (*machine[T], error) {
	candidates := s.fixed
	if s.rules != nil {
		m, err := s.rules.machineOf(body.Next(body.Uvarint()))
		if errors.Is(err, errDamaged) {
			return nil, err
		} else if err == nil {
			candidates = []*machine[T]{m}
		}
	}
	for _, m := range candidates {
		if m.fingerprint == fingerprint {
			return m, nil
		}
	}
	if s.drop || s.rules != nil {
		return nil, nil //nolint:nilnil // see the comment
	}
	return nil, errChanged
}
