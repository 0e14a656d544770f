// SPDX-License-Identifier: Apache-2.0

package subjects

import (
	"slices"
	"sync"
)

// texts holds the texts under which a lookup finds a version of a schema. There may be several, because another
// registry may have formatted the same schema differently. They are computed on demand, since that needs a schema
// parser.
type texts struct {
	once  sync.Once
	forms []string
}

// WithText returns the versions of a subject that have the given text, the highest number first. The callback computes
// all texts of a version. It is called once per version, and its result is cached.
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
