// SPDX-License-Identifier: Apache-2.0

package ktable

import "github.com/millrace/millrace/window"

// A starts finds tumbling and hopping windows in one task. It remembers its last answer, which saves two divisions per record.
type starts struct {
	from, to    int64 // the times [from, to) have the same windows
	first, last int64
	spec        window.TimeSpec
}

// of is [window.TimeSpec.Starts].
func (s *starts) of(at int64) (first, last int64) {
	if at < s.from || at >= s.to {
		s.find(at)
	}
	return s.first, s.last
}

func (s *starts) find(at int64) {
	size, advance := s.spec.SizeMs(), s.spec.AdvanceMs()
	s.first, s.last = s.spec.Starts(at)
	s.from, s.to = max(s.last, s.first+size-advance), min(s.last+advance, s.first+size)
}
