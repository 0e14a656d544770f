// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"weak"

	"github.com/millrace/millrace/internal/dsl/rulebook"
)

// A ruleCompiler compiles the versions of rules for all tasks of a topology. It is safe for concurrent use.
type ruleCompiler[T any] struct {
	Rules[T]
	limited bool // the detection has a Limit

	// A version has one machine as long as a task or a row uses it, so machines can be compared as pointers.
	mu       sync.Mutex
	machines map[string]weak.Pointer[machine[T]] // by source
}

// ruleLimits keep a compilation short, because events wait while an instance checks a rule.
var ruleLimits = limits{maxStates: 1002, maxStages: 100}

func newRuleCompiler[T any](rules Rules[T], limited bool) *ruleCompiler[T] {
	rules.Conditions = maps.Clone(rules.Conditions)
	return &ruleCompiler[T]{Rules: rules, limited: limited, machines: map[string]weak.Pointer[machine[T]]{}}
}

// dialect returns a hash of the settings that decide whether check accepts a rule.
func (c *ruleCompiler[T]) dialect() string {
	h := fnv.New64a()
	_, _ = fmt.Fprintf(h, "%q %v %v %v", slices.Sorted(maps.Keys(c.Conditions)), c.Language != nil, c.MaxWithin, c.limited)
	if c.Language != nil {
		writeFields(h, reflect.TypeFor[T](), map[reflect.Type]bool{})
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// writeFields describes the fields of a type that an expression could name.
func writeFields(w io.Writer, t reflect.Type, seen map[reflect.Type]bool) {
	if _, _ = fmt.Fprint(w, t.Kind(), " "); seen[t] {
		return
	}
	switch seen[t] = true; t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			_, _ = fmt.Fprintf(w, "%s %q ", f.Name, f.Tag)
			writeFields(w, f.Type, seen)
		}
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		writeFields(w, t.Elem(), seen)
	default:
	}
}

// check returns the reason to reject a version, or nil.
func (c *ruleCompiler[T]) check(s rulebook.Source) error {
	m, err := c.compile(s)
	switch {
	case err != nil:
		return err
	case m.within == 0 && !c.limited:
		return errors.New(`partial matches could wait forever: end the pattern with a time such as "within 10m"`)
	case m.within > c.MaxWithin.Milliseconds():
		return fmt.Errorf("the time after within is too long: the application allows %s (Rules.MaxWithin)", spanText(c.MaxWithin))
	}
	return nil
}

func (c *ruleCompiler[T]) compile(s rulebook.Source) (m *machine[T], err error) {
	defer func() {
		if v := recover(); v != nil { // the text of a rule reaches Language
			m, err = nil, fmt.Errorf("compiling the rule has panicked: %v", v)
		}
	}()
	conditions, err := c.conditionsOf(s)
	if err != nil {
		return nil, err
	}
	p, err := parse(s.Pattern, conditions)
	if err != nil {
		return nil, err
	}
	if m, err = compileWithin(ruleLimits, s.Name, p); err == nil {
		m.version, m.since = s.Version, s.From
	}
	return m, err
}

// conditionsOf returns the program's conditions together with a version's own.
func (c *ruleCompiler[T]) conditionsOf(s rulebook.Source) (Conditions[T], error) {
	if len(s.Conditions) == 0 {
		return c.Conditions, nil
	}
	if c.Language == nil {
		return nil, errors.New("the rule defines conditions, and the application has no language for them (Rules.Language)")
	}
	all := Conditions[T]{}
	maps.Copy(all, c.Conditions)
	for _, name := range slices.Sorted(maps.Keys(s.Conditions)) {
		if _, taken := all[name]; taken || name == anyEvent {
			return nil, fmt.Errorf("condition %q: the application has a condition of that name", name)
		}
		var err error
		if all[name], err = c.Language(s.Conditions[name]); err != nil {
			return nil, fmt.Errorf("condition %q: %w", name, err)
		}
	}
	return all, nil
}

// machineOf returns the machine of a version, given its encoded source.
func (c *ruleCompiler[T]) machineOf(source []byte) (*machine[T], error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m := c.machines[string(source)].Value(); m != nil {
		return m, nil
	}
	s, err := rulebook.DecodeSource(source)
	if err != nil {
		return nil, errDamaged
	}
	m, err := c.compile(s)
	if err != nil {
		return nil, fmt.Errorf("rule %q, version %d: %w", s.Name, s.Version, err)
	}
	m.source = string(source)
	c.machines[m.source] = weak.Make(m)
	runtime.AddCleanup(m, c.release, m.source)
	return m, nil
}

// release forgets a machine that nothing uses any more.
func (c *ruleCompiler[T]) release(source string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.machines[source].Value() == nil {
		delete(c.machines, source)
	}
}
