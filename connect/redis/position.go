// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// An id is the ID of a stream entry.
type id struct{ ms, sequence uint64 }

func (i id) String() string {
	return strconv.FormatUint(i.ms, 10) + "-" + strconv.FormatUint(i.sequence, 10)
}

func (i id) before(other id) bool {
	return cmp.Or(cmp.Compare(i.ms, other.ms), cmp.Compare(i.sequence, other.sequence)) < 0
}

// timestamp returns the ID's time in ms. It returns 0, which means now, for a custom ID that is not a plausible time.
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
// IDs are not consecutive, so they can't show whether trimming has passed a position or stopped right at it. Counts
// can: if the first entry is after the position, unread entries were lost exactly when more than Count were removed.
type position struct {
	ID    id    `json:"id"`    // of the last entry that was read
	Count int64 `json:"count"` // the entries ever added up to ID; 0 with a nonzero ID means unknown
}

// start returns the first position in a stream.
func (p page) start(latest bool) position {
	if latest {
		return position{p.last, p.added}
	}
	return position{Count: p.added - p.length}
}

// check returns the position at which to continue, and a description of the gap before it, or "".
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
	case len(p.entries) < pageSize && beforePage > at.Count: // entries removed by XDEL are only detectable at the end
		return position{at.ID, beforePage}, fmt.Sprintf("%d entries up to %s were deleted with XDEL before they were read", beforePage-at.Count, p.last)
	}
	return at, ""
}

// unknown reports whether a user has set the position without a count.
func (at position) unknown() bool { return at.Count == 0 && at.ID != id{} }

// after returns the position after a page that begins at this position.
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
