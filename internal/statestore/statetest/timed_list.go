// SPDX-License-Identifier: Apache-2.0

package statetest

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// lists compares the rows of one key, which may come from memory, with the model.
func (s *timedRun) lists(t *testing.T) {
	t.Helper()
	a := s.args()
	key := s.row().Key
	a.first, a.last, a.order = opt.Some(key), opt.Some(key), statestore.Forward
	rows, err := s.s.list(key, a.from, a.to)
	must(t, err)
	var got []scanned
	for _, r := range rows {
		at := row{Key: key, Time: r.Start}
		if s.kind.session {
			at = row{Key: key, Time: r.End, Start: r.Start}
		}
		got = append(got, scanned{at, stamped[string]{r.Value, r.Timestamp}})
	}
	if diff := cmp.Diff(s.wanted(s.now, a), got); diff != "" {
		t.Fatalf("list %+v at %d (-want +got):\n%s", a, s.now.observed, diff)
	}
}

// unwritten reports whether r was added and deleted within one commit, and has no tombstone in the given changes. The
// test allows that for every store, because any store may have enabled the key cache, which omits such tombstones.
func (s *timedRun) unwritten(r row, got []statestore.Change) bool {
	_, is := s.now.rows[r]
	_, was := s.before.rows[r]
	if is || was {
		return false
	}
	key := s.kind.record(r)
	return !slices.ContainsFunc(got, func(c statestore.Change) bool { return bytes.Equal(c.Key, key) })
}
