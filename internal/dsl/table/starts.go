// SPDX-License-Identifier: Apache-2.0

package table

import (
	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// A windowStarts finds tumbling and hopping windows in one task. It caches its last result, which saves two divisions
// per record.
type windowStarts struct {
	from, to    int64 // the times [from, to) have the same windows
	first, last int64
	spec        windowspec.Time
}

// of is [windowspec.Time.Starts].
func (s *windowStarts) of(at int64) (first, last int64) {
	if at < s.from || at >= s.to {
		s.find(at)
	}
	return s.first, s.last
}

func (s *windowStarts) find(at int64) {
	s.first, s.last = s.spec.Starts(at)
	s.from, s.to = s.spec.Slice(at)
}
