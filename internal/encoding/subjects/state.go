// SPDX-License-Identifier: Apache-2.0

// Package subjects is the state machine of the schema registry. A [State] applies the records of the registry's topic,
// and a [Change] builds the records for a modification. docs/reference/schemas-topic.md describes their format.
//
// The package parses no schema, so the console can use it without linking the schema libraries.
package subjects

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/btree"
)

// A Version is a schema under a subject. The versions of a State are never modified.
type Version struct {
	Place
	Content
	ID      int32
	GUID    string
	Deleted bool  // soft-deleted
	Time    int64 // of its record, in Unix milliseconds

	texts *texts
}

// A State is the result of the records that were applied. Apply needs exclusive access; the other methods may run
// concurrently.
type State struct {
	byPlace, byID, byGUID index

	referrers map[Place]map[*Version]bool
	subjects  int // number of subjects that have a version
	configs   map[Name]Config
	modes     map[Name]string
	contexts  map[string]bool
	highest   map[string]int32 // the highest id that a context ever had
	recorded  map[string]int32 // by context, the highest id that a NOOP record in the topic has saved
	spellings map[key][]string // other JSON spellings of a record key that occur in the topic
}

// New returns the State of an empty topic.
func New() *State {
	return &State{
		byPlace: newIndex(comparePlaces), byID: newIndex(compareIDs), byGUID: newIndex(compareGUIDs),
		referrers: map[Place]map[*Version]bool{}, configs: map[Name]Config{}, modes: map[Name]string{},
		highest: map[string]int32{}, recorded: map[string]int32{}, spellings: map[key][]string{},
		contexts: map[string]bool{DefaultContext: true},
	}
}

// Clone returns a copy that Apply may change while s is being read.
func (s *State) Clone() *State {
	c := &State{
		byPlace: index{s.byPlace.Copy()}, byID: index{s.byID.Copy()}, byGUID: index{s.byGUID.Copy()}, contexts: maps.Clone(s.contexts),
		referrers: maps.Clone(s.referrers), subjects: s.subjects, configs: maps.Clone(s.configs), modes: maps.Clone(s.modes),
		highest: maps.Clone(s.highest), recorded: maps.Clone(s.recorded), spellings: maps.Clone(s.spellings),
	}
	for p, versions := range c.referrers {
		c.referrers[p] = maps.Clone(versions)
	}
	for k, others := range c.spellings {
		c.spellings[k] = slices.Clone(others)
	}
	return c
}

func comparePlaces(a, b *Version) int {
	return cmp.Or(strings.Compare(a.Context, b.Context), strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Number, b.Number))
}

func compareIDs(a, b *Version) int { return cmp.Or(cmp.Compare(a.ID, b.ID), comparePlaces(a, b)) }

func compareGUIDs(a, b *Version) int {
	return cmp.Or(strings.Compare(a.GUID, b.GUID), comparePlaces(a, b))
}

// An index holds all versions in one order.
type index struct{ *btree.BTreeG[*Version] }

func newIndex(compare func(a, b *Version) int) index {
	return index{btree.NewBTreeGOptions(func(a, b *Version) bool { return compare(a, b) < 0 }, btree.Options{NoLocks: true})}
}

// from yields the versions in order, beginning at first, and stops at the first one that the filter rejects.
func (x index) from(first Version, while Filter) iter.Seq[*Version] {
	return func(yield func(*Version) bool) {
		x.Ascend(&first, func(v *Version) bool { return while(v) && yield(v) })
	}
}

// A Filter chooses versions.
type Filter func(*Version) bool

// All is the Filter that takes every version.
func All(*Version) bool { return true }

// Live is the Filter that leaves out deleted versions.
func Live(v *Version) bool { return !v.Deleted }

// First returns the first version that passes a filter, or nil.
func First(versions iter.Seq[*Version], filter Filter) *Version {
	for v := range versions {
		if filter(v) {
			return v
		}
	}
	return nil
}

// covers reports whether v belongs to the subject or context that n names. The zero Name covers all versions.
func (n Name) covers(v *Version) bool {
	return (n.Context == "" || n.Context == v.Context) && (n.Subject == "" || n.Subject == v.Subject)
}

// At returns a version, or nil.
func (s *State) At(p Place) *Version {
	v, _ := s.byPlace.Get(&Version{Place: p})
	return v
}

// Versions returns the versions of a subject or a context, ordered by name and number. For the zero Name it returns
// all.
func (s *State) Versions(n Name) iter.Seq[*Version] {
	return s.byPlace.from(Version{Place: Place{Name: n}}, n.covers)
}

// WithID returns the versions in Versions(n) that have the given id.
func (s *State) WithID(n Name, id int32) iter.Seq[*Version] {
	return s.byID.from(Version{Place: Place{Name: n}, ID: id}, func(v *Version) bool { return v.ID == id && n.covers(v) })
}

// WithGUID returns the versions in Versions(n) that have the given GUID.
func (s *State) WithGUID(n Name, guid string) iter.Seq[*Version] {
	return s.byGUID.from(Version{Place: Place{Name: n}, GUID: guid}, func(v *Version) bool { return v.GUID == guid && n.covers(v) })
}

// Newest returns the versions of a subject, the highest number first.
func (s *State) Newest(n Name) iter.Seq[*Version] {
	return func(yield func(*Version) bool) {
		s.byPlace.Descend(&Version{Place: Place{n, math.MaxInt32}}, func(v *Version) bool { return v.Name == n && yield(v) })
	}
}

// Subjects returns the names that begin with prefix, in order. prefix.Context may be AnyContext.
func (s *State) Subjects(prefix Name) iter.Seq[Name] {
	contexts := []string{prefix.Context}
	if prefix.Context == AnyContext {
		contexts = s.Contexts()
	}
	return func(yield func(Name) bool) {
		for _, context := range contexts {
			matches := func(v *Version) bool { return v.Context == context && strings.HasPrefix(v.Subject, prefix.Subject) }
			next := func(from string) *Version {
				return First(s.byPlace.from(Version{Place: Place{Name: Name{context, from}}}, matches), All)
			}
			for v := next(prefix.Subject); v != nil; v = next(v.Subject + "\x00") {
				if !yield(v.Name) {
					return
				}
			}
		}
	}
}

// Referrers returns the versions that refer to p, in no order.
func (s *State) Referrers(p Place) iter.Seq[*Version] { return maps.Keys(s.referrers[p]) }

// Contexts returns all contexts in order, the default one first.
func (s *State) Contexts() []string { return slices.Sorted(maps.Keys(s.contexts)) }

// Config returns the config that is set on a subject or context itself, or nil. The caller must not modify it.
func (s *State) Config(n Name) Config { return s.configs[n] }

// Configured returns the subjects and contexts that have a config, in no order.
func (s *State) Configured() iter.Seq[Name] { return maps.Keys(s.configs) }

// Mode returns the mode that is set on a subject or context itself, or "".
func (s *State) Mode(n Name) string { return s.modes[n] }

// Moded returns the subjects and contexts that have a mode, in no order.
func (s *State) Moded() iter.Seq[Name] { return maps.Keys(s.modes) }

// HighestID returns the highest id that a context ever had.
func (s *State) HighestID(context string) int32 { return s.highest[context] }

// Size counts subjects and versions, including soft-deleted ones.
func (s *State) Size() (subjects, versions int) { return s.subjects, s.byPlace.Len() }
