// SPDX-License-Identifier: Apache-2.0

package subjects

import (
	"slices"
	"sync"
)

// texts holds the renderings of a schema by which its version can be looked up. There may be several, because another
// registry may have printed a stored schema differently. They are computed on demand, because computing them needs a
// schema parser.
type texts struct {
	once  sync.Once
	forms []string
}

// WithText returns the versions of a subject that have text among their renderings, the highest number first. The
// function forms computes the renderings. It is called once per version, and its result is cached.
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
