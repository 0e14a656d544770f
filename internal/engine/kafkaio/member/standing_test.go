// SPDX-License-Identifier: Apache-2.0

package member

import (
	"testing"

	"github.com/millrace/millrace/internal/engine/assign"
)

func TestPartitionsLastAsLongAsTheMembershipHasNoGap(t *testing.T) {
	p := assign.Partition{Topic: "in"}
	for _, c := range []struct {
		id         string
		generation int32
		stands     bool
	}{{"a", 4, true}, {"a", 5, true}, {"a", 6, false}, {"", 4, false}, {"b", 5, false}} {
		m := New(nil, []string{"in"}, assign.Config{})
		m.Stands("a", 4)
		m.Assigned(p)
		commit := m.Commit(p)
		for range 2 {
			if got := m.Stands(c.id, c.generation); got != c.stands || commit.Holds(p) != c.stands {
				t.Errorf("as %q in generation %d: Stands = %v, Holds = %v, want %v", c.id, c.generation, got, commit.Holds(p), c.stands)
			}
		}
		if m.Lost(); !m.Stands(c.id, c.generation) {
			t.Errorf("as %q in generation %d the member does not stand after Lost", c.id, c.generation)
		}
	}
}
