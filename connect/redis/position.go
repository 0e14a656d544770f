// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// An id is that of a stream's entry.
type id struct{ ms, sequence uint64 }

func (i id) String() string {
	return strconv.FormatUint(i.ms, 10) + "-" + strconv.FormatUint(i.sequence, 10)
}

func (i id) before(other id) bool {
	return cmp.Or(cmp.Compare(i.ms, other.ms), cmp.Compare(i.sequence, other.sequence)) < 0
}

// timestamp returns 0, which is now, for an id that its writer has chosen and that is no time.
func (i id) timestamp() int64 {
	const year2001, year2286 = 1e12, 1e13
	if i.ms < year2001 || i.ms >= year2286 {
		return 0
	}
	return int64(i.ms)
}

func (i id) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

func (i *id) UnmarshalText(text []byte) (err error) {
	ms, sequence, _ := strings.Cut(string(text), "-")
	if i.ms, err = strconv.ParseUint(ms, 10, 64); err == nil {
		i.sequence, err = strconv.ParseUint(sequence, 10, 64)
	}
	if err != nil {
		return fmt.Errorf("%q is not the id of an entry, such as 1700000000000-0", text)
	}
	return nil
}

// A position is a place in a stream.
//
// Ids have holes, so they can't tell whether trimming has passed a position or has stopped right at it. Counts can:
// once the first entry is after the position, all that the stream has ever removed must be among those counted.
type position struct {
	ID    id    `json:"id"`    // of the last entry that was read
	Count int64 `json:"count"` // of the entries that were ever added up to it; 0 beside an id is unknown
}

// start returns the first position in a stream.
func (p page) start(latest bool) position {
	if latest {
		return position{p.last, p.added}
	}
	return position{Count: p.added - p.length}
}

// check returns the position from which to go on, and what is missing before it, or "".
func (at position) check(p page) (_ position, gap string) {
	removed, beforePage := p.added-p.length, p.added-int64(len(p.entries))
	passed := p.length == 0 || at.ID.before(p.first)
	switch {
	case !p.exists:
		return at, ""
	case p.last.before(at.ID), passed && removed < at.Count:
		return p.start(false), fmt.Sprintf("it no longer has what was read up to %s: it was deleted and recreated, or Redis has lost writes", at.ID)
	case at.unknown():
	case passed && removed > at.Count:
		return position{at.ID, removed}, fmt.Sprintf("%d entries after %s were trimmed or deleted before they were read", removed-at.Count, at.ID)
	case len(p.entries) < pageSize && beforePage > at.Count: // the holes of XDEL show only at the end
		return position{at.ID, beforePage}, fmt.Sprintf("%d entries up to %s were deleted with XDEL before they were read", beforePage-at.Count, p.last)
	}
	return at, ""
}

// unknown reports whether an operator has set the position without a count.
func (at position) unknown() bool { return at.Count == 0 && at.ID != id{} }

// after returns the position behind a page that begins here.
func (at position) after(p page) position {
	n := len(p.entries)
	if n > 0 {
		if !at.unknown() {
			at.Count += int64(n)
		}
		at.ID = p.entries[n-1].id
	}
	if p.exists && n < pageSize { // the end, where the count is exact
		return position{p.last, p.added}
	}
	return at
}
