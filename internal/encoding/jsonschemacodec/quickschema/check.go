// SPDX-License-Identifier: Apache-2.0

package quickschema

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/encoding/serdecore/jsontape"
)

// Accepts reports whether valid JSON is known to fit the schema.
func (r *Rule) Accepts(text []byte) bool {
	if r == nil {
		return false
	}
	c := check{Tape: jsontape.Of(text)}
	defer c.Free()
	return c.fits(r, 0, 0) && !c.unsure
}

// A check is the state of validating one text. Its methods must never reject a value just to be safe, because "not" and
// "oneOf" can turn a rejection into an acceptance. A method that cannot decide sets the field unsure.
type check struct {
	*jsontape.Tape
	unsure bool // only the full validator can decide, so all later results are meaningless
}

// maxHops limits how often one value is passed on from a rule to another, as by "$ref" or "allOf". A schema may refer
// to itself endlessly.
const maxHops = 32

// fits reports whether value i of the tape satisfies r. A nil r allows every value. The last argument counts the rules
// that have passed this value on so far.
func (c *check) fits(r *Rule, i, hops int) bool {
	if r == nil {
		return true
	}
	kind := kindsByByte[c.Kind(i)]
	if c.unsure = c.unsure || hops > maxHops; c.unsure || r.kinds&kind == 0 {
		return false
	}
	if r.asksLibrary&kind != 0 && !c.byLibrary(r, i) {
		return false
	}
	ok := true
	switch kind {
	case text:
		ok = r.fitsString(c.String(i))
	case number:
		ok = r.holdsNumber(c.Text(i)) || c.byLibrary(r, i)
	case array:
		ok = c.fitsArray(r, i)
	case object:
		ok = c.fitsObject(r, i)
	default:
	}
	return ok && c.fitsOthers(r, i, hops+1)
}

func (c *check) byLibrary(r *Rule, i int) bool { return r.own.Validate(c.Any(i)) == nil }

func (c *check) fitsOthers(r *Rule, i, hops int) bool {
	fits := func(other *Rule) bool { return c.fits(other, i, hops) }
	for _, other := range r.all {
		if !fits(other) {
			return false
		}
	}
	if r.any != nil && !slices.ContainsFunc(r.any, fits) || r.not != nil && fits(r.not) {
		return false
	}
	if r.one != nil {
		if first := slices.IndexFunc(r.one, fits); first < 0 || slices.ContainsFunc(r.one[first+1:], fits) {
			return false
		}
	}
	switch {
	case r.when == nil:
		return true
	case fits(r.when):
		return fits(r.then)
	}
	return fits(r.els)
}

func (r *Rule) fitsString(s string) bool {
	own := r.own
	return (r.choices == nil || r.choices[s]) &&
		(own.MinLength == nil && own.MaxLength == nil || within(utf8.RuneCountInString(s), own.MinLength, own.MaxLength)) &&
		(own.Pattern == nil || own.Pattern.MatchString(s)) &&
		(own.Format == nil || own.Format.Validate(s) == nil)
}

func within(n int, least, most *int) bool {
	return (least == nil || n >= *least) && (most == nil || n <= *most)
}

// exactDigits is the number of digits up to which every integer is exact as a float64.
const exactDigits = 15

// holdsNumber reports whether a number is certainly within the rule's bounds, and is an integer if the rule requires
// one.
func (r *Rule) holdsNumber(written string) bool {
	whole := !strings.ContainsFunc(written, func(c rune) bool { return c == '.' || c > '9' })
	if r.whole && !whole {
		return false
	}
	if own := r.own; own.Minimum == nil && own.Maximum == nil && own.ExclusiveMinimum == nil && own.ExclusiveMaximum == nil {
		return true
	}
	x, err := strconv.ParseFloat(written, 64)
	exact := whole && len(written) <= exactDigits
	return err == nil && (x > r.least.at || x == r.least.at && exact && r.least.included) &&
		(x < r.most.at || x == r.most.at && exact && r.most.included)
}

func (c *check) fitsArray(r *Rule, i int) bool {
	for e := i + 1; r.items != nil && e < c.Next(i); e = c.Next(e) {
		if !c.fits(r.items, e, 0) {
			return false
		}
	}
	return within(c.Len(i), r.own.MinItems, r.own.MaxItems)
}

func (c *check) fitsObject(r *Rule, i int) bool {
	seen, missing := make([]bool, 128), r.required // by member.required
	if r.required >= len(seen) {
		seen = make([]bool, r.required+1)
	}
	for at := i + 1; at < c.Next(i); at = c.Next(at + 1) {
		name := c.String(at)
		m := r.members[name]
		if !c.fitsMember(r, name, m.rule, at+1) {
			c.unsure = c.unsure || c.comesAgain(name, c.Next(at+1), c.Next(i)) // of duplicate names, the library checks only the last
			return false
		}
		if m.required > 0 && !seen[m.required] {
			seen[m.required], missing = true, missing-1
		}
	}
	return missing == 0
}

// fitsMember checks value i of the tape, which is an object's member with the given name. The second Rule is the one
// for that name, or nil.
func (c *check) fitsMember(r *Rule, name string, named *Rule, i int) bool {
	additional := named == nil
	for _, p := range r.patterns {
		if p.names.MatchString(name) {
			if additional = false; !c.fits(p.rule, i, 0) {
				return false
			}
		}
	}
	if additional {
		return c.fits(r.additional, i, 0)
	}
	return c.fits(named, i, 0)
}

// comesAgain reports whether one of the members in [from, to) has the given name.
func (c *check) comesAgain(name string, from, to int) bool {
	for at := from; at < to; at = c.Next(at + 1) {
		if c.String(at) == name {
			return true
		}
	}
	return false
}
