// SPDX-License-Identifier: Apache-2.0

package topodiff

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// A Report lists how a new version of a program affects the stores and topics of the old version.
type Report struct {
	Application string `json:"application"`
	// Items are all stores, repartition topics, inputs and outputs of both versions, in that order and then by name.
	Items []Item `json:"items"`
	// Loses reports whether any note is a loss.
	Loses bool `json:"loses"`
	// SideBySide reports whether instances of both versions may run at the same time. If not, NotSideBySide lists the
	// reasons.
	SideBySide    bool     `json:"sideBySide"`
	NotSideBySide []string `json:"notSideBySide,omitempty"`
	// Unknown lists the changes that cannot be detected from the descriptions.
	Unknown []string `json:"unknown"`
}

// An Item is a store or a topic.
type Item struct {
	Kind      string `json:"kind"` // "store", "repartition", "input" or "output"
	Name      string `json:"name"`
	Changelog string `json:"changelog,omitempty"` // of a store
	Fate      Fate   `json:"fate"`
	Notes     []Note `json:"notes,omitempty"`

	apart string // why the versions must not run side by side
}

// A Fate is the effect of the new version on an item.
type Fate string

// The fates of items.
const (
	Kept       Fate = "kept"        // the new version keeps using it
	Rebuilt    Fate = "rebuilt"     // the store is restored from its changelog
	Upgraded   Fate = "upgraded"    // old values go through an upgrade function
	Refused    Fate = "refused"     // the new version stops with an error
	New        Fate = "new"         // the old version does not have it; a store starts empty
	LeftBehind Fate = "left behind" // the new version does not use it
)

// A Note describes one change to an item: What happens, and what the user should Do about it.
type Note struct {
	Loss bool   `json:"loss"` // state or records would be lost, or the new version would not run
	What string `json:"what"`
	Do   string `json:"do"`
}

func (it *Item) note(what, do string) { it.Notes = append(it.Notes, Note{false, what, do}) }
func (it *Item) lose(what, do string) { it.Notes = append(it.Notes, Note{true, what, do}) }

func (it *Item) refuse(what, do string) {
	it.becomes(Refused)
	it.lose(what, do)
	it.apart = "is refused"
}

// becomes sets the fate, unless the item already has a more severe one.
func (it *Item) becomes(f Fate) {
	if order := []Fate{Kept, Rebuilt, Upgraded, Refused}; slices.Index(order, f) > slices.Index(order, it.Fate) {
		it.Fate = f
	}
}

func (it *Item) keepsApart(why string) { it.apart = cmp.Or(it.apart, why) }

// Err returns the losses as an error, or nil if there are none.
func (r *Report) Err() error {
	var errs []error
	for _, it := range r.Items {
		for _, n := range it.Notes {
			if n.Loss {
				errs = append(errs, fmt.Errorf("%s %s: %s; %s", it.Kind, it.Name, n.What, n.Do))
			}
		}
	}
	return errors.Join(errs...)
}

// String returns the report as "millrace topology diff" prints it.
func (r *Report) String() string {
	var lines []string
	for _, it := range r.Items {
		lines = append(lines, fmt.Sprintf("%-12s %s %s", it.Fate, it.Kind, it.Name))
		for _, n := range it.Notes {
			label := "note"
			if n.Loss {
				label = "LOSS"
			}
			lines = append(lines, "    "+label+": "+n.What, "      do: "+n.Do)
		}
	}
	list := func(head string, all []string) {
		lines = append(lines, "", head)
		for _, s := range all {
			lines = append(lines, "    "+s)
		}
	}
	if r.SideBySide {
		list("Rolling update: yes, both versions may run side by side.", nil)
	} else {
		list("Rolling update: no, stop all old instances first:", r.NotSideBySide)
	}
	list("Not compared:", r.Unknown)
	for i, line := range lines { // names come from files
		lines[i] = strings.Map(func(r rune) rune {
			if !unicode.IsPrint(r) {
				return unicode.ReplacementChar
			}
			return r
		}, line)
	}
	return strings.Join(lines, "\n") + "\n"
}
