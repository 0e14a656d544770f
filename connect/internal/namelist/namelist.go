// SPDX-License-Identifier: Apache-2.0

// Package namelist implements the include and exclude lists of database sources. As in Debezium, an entry is a regular
// expression that must match a whole name, ignoring case.
package namelist

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// A Filter selects names with an include list and an exclude list. The zero value selects all names.
type Filter struct {
	kind             string
	include, exclude []entry
}

type entry struct {
	text string
	*regexp.Regexp
}

// New compiles the options <kind>.include.list and <kind>.exclude.list, where kind is a word such as "table".
func New(kind string, include, exclude []string) (Filter, error) {
	var errs []error
	compile := func(list string, texts []string) (entries []entry) {
		for _, text := range texts {
			// Compile the entry alone first, so that a stray ")" in it cannot close the group that is put around it.
			whole, err := regexp.Compile(text)
			if err == nil {
				whole, err = regexp.Compile(`(?is)^(?:` + text + `)$`)
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s.%s.list: %w", kind, list, err))
				continue
			}
			entries = append(entries, entry{text, whole})
		}
		return entries
	}
	f := Filter{kind, compile("include", include), compile("exclude", exclude)}
	return f, errors.Join(errs...)
}

// All reports whether both lists are empty.
func (f Filter) All() bool { return len(f.include)+len(f.exclude) == 0 }

// Has reports whether a name is selected.
func (f Filter) Has(name string) bool {
	matches := func(e entry) bool { return e.MatchString(name) }
	return (len(f.include) == 0 || slices.ContainsFunc(f.include, matches)) && !slices.ContainsFunc(f.exclude, matches)
}

// Check returns an error for each entry that matches none of the names. The parameter form tells the user how names are
// written, as in "schema.table.column".
func (f Filter) Check(names []string, form string) error {
	var errs []error
	check := func(list string, entries []entry) {
		for _, e := range entries {
			if !slices.ContainsFunc(names, e.MatchString) {
				errs = append(errs, fmt.Errorf("%s.%s.list: %q matches no %[1]s of the included tables: write it as %[4]s, or remove it if the %[1]s is gone",
					f.kind, list, e.text, form))
			}
		}
	}
	check("include", f.include)
	check("exclude", f.exclude)
	return errors.Join(errs...)
}
