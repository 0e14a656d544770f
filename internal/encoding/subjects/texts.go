// SPDX-License-Identifier: Apache-2.0

package subjects

import (
	"slices"
	"sync"
)

// texts are those by which a version is found. They are made on demand, because that takes a parser: another registry
// may have printed a stored schema differently.
type texts struct {
	once  sync.Once
	forms []string
}

// WithText returns the versions of a subject that have a text among their forms, the highest number first.
// It calls forms once per version and remembers the result.
func (s *State) WithText(n Name, text string, forms func(*Version) []string) []*Version {
	var found []*Version
	for v := range s.Newest(n) {
		v.texts.once.Do(func() { v.texts.forms = forms(v) })
		if slices.Contains(v.texts.forms, text) {
			found = append(found, v)
		}
	}
	return found
}
