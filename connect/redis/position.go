// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// An id is the ID of an entry in a Redis stream.
type id struct{ ms, sequence uint64 }

func (i id) String() string {
	return strconv.FormatUint(i.ms, 10) + "-" + strconv.FormatUint(i.sequence, 10)
}

func (i id) before(other id) bool {
	return cmp.Or(cmp.Compare(i.ms, other.ms), cmp.Compare(i.sequence, other.sequence)) < 0
}

// timestamp returns the ID's time in ms since the Unix epoch. For a custom ID that is not a plausible time it returns
// 0, which gives the record the current time.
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
// Count serves to detect lost entries, which the IDs cannot show because they are not consecutive. If the stream's
// oldest entries were trimmed, and more than Count of them are gone, then some were never read.
type position struct {
	ID    id    `json:"id"`    // the ID of the last entry that was read
	Count int64 `json:"count"` // how many entries were added up to ID; 0 with a nonzero ID means unknown
}

// start returns the position at which to begin reading a new stream: its end if latest is true, and otherwise its
// start.
func (p page) start(latest bool) position {
	if latest {
		return position{p.last, p.added}
	}
	return position{Count: p.added - p.length}
}

// check compares the position with a page, which holds the stream's next entries and its counters. It returns the
// position at which to continue. If entries were lost, it also returns a description of that gap.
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
	case len(p.entries) < pageSize && beforePage > at.Count: // deletions by XDEL are detectable only on the last page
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
	if p.exists && n < pageSize { // the end of the stream, where the count is known exactly
		return position{p.last, p.added}
	}
	return at
}
