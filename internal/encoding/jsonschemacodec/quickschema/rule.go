// SPDX-License-Identifier: Apache-2.0

// Package quickschema validates JSON against a compiled JSON Schema without decoding it into Go values.
//
// It is a fast path whose only verdict is "valid". The caller passes every other text to the jsonschema library, which
// decides and reports the error.
package quickschema

import (
	"encoding/json/jsontext"
	"math"
	"math/big"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// A Rule is a schema prepared for fast validation. It is safe for concurrent use. The nil Rule accepts nothing.
type Rule struct {
	// own is the schema without its subschemas. The library uses it for keywords that the fields below do not cover.
	own *jsonschema.Schema
	// The first set has the allowed kinds of values. The second has the kinds that the library must check too.
	kinds, asksLibrary kinds

	whole       bool            // numbers must be integers
	least, most limit           // bounds for numbers
	choices     map[string]bool // allowed strings; nil allows all

	members    map[string]member
	required   int // number of required members
	patterns   []pattern
	additional *Rule // for all other members; nil: they are unconstrained
	items      *Rule

	all, any, one        []*Rule
	not, when, then, els *Rule
}

type member struct {
	rule     *Rule // nil: it is only required
	required int   // its number among the required members, from 1; 0: it is optional
}

type pattern struct {
	names jsonschema.Regexp
	rule  *Rule
}

// A limit is a bound, rounded to the nearest float64. Rounding preserves order, so a comparison is inconclusive only
// for a number that rounds to the same float64.
type limit struct {
	at       float64
	included bool // the bound is inclusive and an integer
}

// kinds is a set of kinds of JSON values.
type kinds uint8

const (
	null kinds = 1 << iota
	boolean
	number
	text
	array
	object
	allKinds = 1<<iota - 1
)

var (
	kindsByName = map[string]kinds{"null": null, "boolean": boolean, "number": number, "integer": number, "string": text, "array": array, "object": object}
	kindsByByte = [256]kinds{
		jsontext.KindNull: null, jsontext.KindFalse: boolean, jsontext.KindTrue: boolean, jsontext.KindNumber: number,
		jsontext.KindString: text, jsontext.KindBeginArray: array, jsontext.KindBeginObject: object,
	}
)

// Of returns the rule of s, or nil if s has a keyword that this package does not support.
func Of(s *jsonschema.Schema) *Rule {
	c := compiler{rules: map[*jsonschema.Schema]*Rule{}}
	if r := c.rule(s); !c.lacks {
		return r
	}
	return nil
}

type compiler struct {
	rules map[*jsonschema.Schema]*Rule
	lacks bool
}

// rule returns nil for nil.
func (c *compiler) rule(s *jsonschema.Schema) *Rule {
	r := c.rules[s]
	if r != nil || s == nil {
		return r
	}
	r = new(Rule)
	if c.rules[s] = r; s.Bool != nil {
		s = &jsonschema.Schema{Bool: s.Bool}
	} else if s.Ref != nil && s.DraftVersion < 2019 { // older drafts ignore most keywords next to $ref
		s = &jsonschema.Schema{Ref: s.Ref, Types: s.Types, Const: s.Const, Enum: s.Enum, Format: s.Format}
	}
	c.lacks = c.lacks || isRare(s)
	r.setOwn(s)
	c.setMembers(r, s)
	if r.items = c.rule(s.Items2020); s.Items != nil {
		one, ok := s.Items.(*jsonschema.Schema)
		r.items, c.lacks = c.rule(one), c.lacks || !ok
	}
	if r.all, r.any, r.one = c.each(s.AllOf), c.each(s.AnyOf), c.each(s.OneOf); s.Ref != nil {
		r.all = append(r.all, c.rule(s.Ref))
	}
	r.not, r.when, r.then, r.els = c.rule(s.Not), c.rule(s.If), c.rule(s.Then), c.rule(s.Else)
	return r
}

func isRare(s *jsonschema.Schema) bool {
	return s.RecursiveRef != nil || s.DynamicRef != nil || s.UnevaluatedProperties != nil || s.UnevaluatedItems != nil ||
		s.PropertyNames != nil || s.Dependencies != nil || s.DependentSchemas != nil ||
		s.Contains != nil || s.PrefixItems != nil || s.AdditionalItems != nil ||
		s.ContentEncoding != nil || s.ContentMediaType != nil || s.Extensions != nil
}

func (c *compiler) each(schemas []*jsonschema.Schema) (rules []*Rule) {
	for _, s := range schemas {
		rules = append(rules, c.rule(s))
	}
	return rules
}

func (c *compiler) setMembers(r *Rule, s *jsonschema.Schema) {
	r.members = map[string]member{}
	for name, of := range s.Properties {
		r.members[name] = member{rule: c.rule(of)}
	}
	for _, name := range s.Required {
		if m := r.members[name]; m.required == 0 {
			r.required++
			r.members[name] = member{m.rule, r.required}
		}
	}
	for names, of := range s.PatternProperties {
		r.patterns = append(r.patterns, pattern{names, c.rule(of)})
	}
	switch additional := s.AdditionalProperties.(type) {
	case bool:
		r.additional = c.rule(&jsonschema.Schema{Bool: &additional})
	case *jsonschema.Schema:
		r.additional = c.rule(additional)
	}
}

func (r *Rule) setOwn(s *jsonschema.Schema) {
	r.own = &jsonschema.Schema{
		DraftVersion: s.DraftVersion, Types: s.Types, Const: s.Const, Enum: s.Enum, Format: s.Format,
		MinLength: s.MinLength, MaxLength: s.MaxLength, Pattern: s.Pattern,
		Minimum: s.Minimum, Maximum: s.Maximum, ExclusiveMinimum: s.ExclusiveMinimum, ExclusiveMaximum: s.ExclusiveMaximum, MultipleOf: s.MultipleOf,
		MinItems: s.MinItems, MaxItems: s.MaxItems, UniqueItems: s.UniqueItems,
		MinProperties: s.MinProperties, MaxProperties: s.MaxProperties, DependentRequired: s.DependentRequired,
	}
	r.setKinds(s)
	r.least = nearer(limitOf(s.Minimum, true, -1), limitOf(s.ExclusiveMinimum, false, -1), math.Max)
	r.most = nearer(limitOf(s.Maximum, true, 1), limitOf(s.ExclusiveMaximum, false, 1), math.Min)
	if s.Const != nil {
		r.choose([]any{*s.Const})
	}
	if s.Enum != nil {
		r.choose(s.Enum.Values)
	}
	if s.MultipleOf != nil {
		r.asksLibrary |= number
	}
	if s.UniqueItems {
		r.asksLibrary |= array
	}
	if s.MinProperties != nil || s.MaxProperties != nil || s.DependentRequired != nil {
		r.asksLibrary |= object
	}
}

func (r *Rule) setKinds(s *jsonschema.Schema) {
	if s.Types == nil {
		if s.Bool == nil || *s.Bool {
			r.kinds = allKinds
		}
		return
	}
	r.whole = true
	for _, name := range s.Types.ToStrings() {
		r.kinds, r.whole = r.kinds|kindsByName[name], r.whole && name != "number"
	}
}

// choose restricts the rule to the given values.
func (r *Rule) choose(values []any) {
	choices := map[string]bool{}
	for _, v := range values {
		if s, ok := v.(string); ok && (r.choices == nil || r.choices[s]) {
			choices[s] = true
		}
	}
	r.choices, r.asksLibrary = choices, r.asksLibrary|allKinds&^text
}

// limitOf converts a bound. If bound is nil, it returns the infinity with the given sign.
func limitOf(bound *big.Rat, included bool, sign int) limit {
	if bound == nil {
		return limit{at: math.Inf(sign)}
	}
	at, _ := bound.Float64()
	return limit{at, included && bound.IsInt()}
}

func nearer(a, b limit, pick func(x, y float64) float64) limit {
	if pick(a.at, b.at) == b.at { // on a tie b wins, which is the exclusive bound
		return b
	}
	return a
}
