// SPDX-License-Identifier: Apache-2.0

package tasks

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// layoutOf has the stateful tasks s0, s1 ... and the stateless ones l0, l1 ...
func layoutOf(stateful, stateless int32) *Layout {
	return &Layout{Parts: map[string]Part{"s": {Tasks: stateful, Changelogs: []string{"c"}}, "l": {Tasks: stateless}}}
}

func large(ID) int64 { return 1_000_000 }

// parseMembers reads "a1: A0 S1 W2 D3 | b1:", the active, standby and warm-up tasks of members and state on their disks.
// All but warm-up tasks have caught up. The letter of a member is its process, the digit its zone.
func parseMembers(text string) (members []Member) {
	for line := range strings.SplitSeq(text, " | ") {
		m := Member{ID: line[:2], Process: line[:1], Tags: map[string]string{"zone": line[1:2]}, Target: Set{}, Lags: map[ID]int64{}}
		for word := range strings.FieldsSeq(line[3:]) {
			id, role := ID{"s", int32(word[1] - '0')}, Role(strings.IndexByte("DSWA", word[0]))
			if role != None {
				m.Target[id] = role
			}
			if role != Warmup {
				m.Lags[id] = 0
			}
		}
		members = append(members, m)
	}
	return members
}

func TestAssign(t *testing.T) {
	for _, c := range []struct {
		name, from, want string
		tasks            int32
		opts             Options
	}{
		{"without warm-ups tasks move at once", "a1: A0 A1 A2 A3 | b1:", "a1: A0 A1 | b1: A2 A3", 4, Options{}},
		{"a task stays while it warms up elsewhere", "a1: A0 A1 A2 A3 | b1:", "a1: A0 A1 A2 A3 | b1: W2", 4, Options{Warmups: 1}},
		{"a warm-up that has begun goes on", "a1: A0 A1 A2 A3 | b1: W3", "a1: A0 A1 A2 A3 | b1: W3", 4, Options{Warmups: 1}},
		{"little state needs no warm-up", "a1: A0 A1 | b1:", "a1: A0 | b1: A1", 2, Options{Warmups: 1, AcceptableLag: 1_000_000}},
		{"a move within a process needs no warm-up", "a1: A0 A1 | a2:", "a1: A0 | a2: A1", 2, Options{Warmups: 1}},
		{"a restarted instance gets what its disk has", "a1: A0 A1 A2 A3 | b1: D0 D2", "a1: A1 A3 | b1: A0 A2", 4, Options{Warmups: 2}},
		{"a standby takes over", "a1: A0 | b1: A1 S2", "a1: A0 | b1: A1 A2", 3, Options{}},
		{"a busy standby stands in", "a1: A0 S1 | b1:", "a1: A0 A1 | b1: W1", 2, Options{Warmups: 1}},
		{"a new process gets work while threads idle", "a1: A0 | a2: A1 | b1: | b2:", "a1: A0 | a2: | b1: A1 | b2:", 2, Options{}},
		{"one process has no standbys", "a1: A0 | a2:", "a1: A0 | a2:", 1, Options{Standbys: 1}},
		{"a standby stays", "a1: A0 | b1: | c1: S0", "a1: A0 | b1: | c1: S0", 1, Options{Standbys: 1}},
		{"a standby goes to another zone", "a1: A0 | b1: S0 | c2:", "a1: A0 | b1: | c2: S0", 1, Options{Standbys: 1, Tags: []string{"zone"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.opts.Size = large
			got := Assign(layoutOf(c.tasks, 0), parseMembers(c.from), c.opts)
			for _, m := range parseMembers(c.want) {
				if !maps.Equal(got[m.ID], m.Target) {
					t.Fatalf("Assign(%s) = %v, want %s", c.from, got, c.want)
				}
			}
		})
	}
}

// follow has members take over their targets and catch up. It counts the warm-up tasks, and the active ones that moved.
func follow(members []Member, targets map[string]Set) (warmups, moved int) {
	for i := range members {
		m := &members[i]
		m.Lags = map[ID]int64{}
		for id, role := range targets[m.ID] {
			m.Lags[id] = 0
			if role == Warmup {
				warmups++
			} else if role == Active && m.Target[id] != Active {
				moved++
			}
		}
		m.Target = targets[m.ID]
	}
	return warmups, moved
}

func TestAssignmentsComeToRestInBalance(t *testing.T) {
	testkit.Sequential(t)
	for _, seed := range testkit.Seeds(t, 500) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			l, opts := layoutOf(rng.Int32N(24), rng.Int32N(12)), Options{Standbys: rng.IntN(3), Warmups: rng.IntN(4), Size: large}
			var members []Member
			for round := range 6 {
				members = slices.DeleteFunc(members, func(Member) bool { return rng.IntN(5) == 0 })
				for i := range 1 + rng.IntN(3) {
					members = append(members, Member{ID: fmt.Sprint(round, i), Process: fmt.Sprint(rng.IntN(5))})
				}
				for steps, warmups := int32(0), 1; warmups > 0; steps++ {
					if warmups, _ = follow(members, Assign(l, members, opts)); warmups > opts.Warmups || steps > l.Parts["s"].Tasks {
						t.Fatalf("%d warm-up tasks after %d steps", warmups, steps)
					}
					checkTargets(t, l, members, opts, warmups == 0)
				}
				if warmups, moved := follow(members, Assign(l, members, opts)); warmups+moved > 0 {
					t.Fatalf("nothing has changed, but %d tasks warm up and %d move", warmups, moved)
				}
			}
		})
	}
}

func checkTargets(t *testing.T, l *Layout, members []Member, opts Options, atRest bool) {
	t.Helper()
	byProcess, count := map[string]Set{}, map[Role]map[ID]int{Active: {}, Standby: {}, Warmup: {}}
	active, stateful := make([]int, len(members)), make([]int, len(members))
	for i, m := range members {
		if byProcess[m.Process] == nil {
			byProcess[m.Process] = Set{}
		}
		for id, role := range m.Target {
			if byProcess[m.Process][id] != None {
				t.Fatalf("process %s has %v twice", m.Process, id)
			}
			byProcess[m.Process][id] = role
			if count[role][id]++; role == Active {
				active[i]++
				stateful[i] += len(l.Parts[id.Subtopology].Changelogs)
			}
		}
	}
	for name, part := range l.Parts {
		for p := range part.Tasks {
			id := ID{name, p}
			want := len(part.Changelogs) * min(opts.Standbys, len(byProcess)-1-count[Warmup][id])
			if count[Active][id] != 1 || count[Standby][id] != want {
				t.Fatalf("%v has %d active and %d standby tasks, want 1 and %d", id, count[Active][id], count[Standby][id], want)
			}
		}
	}
	if atRest && max(slices.Max(active)-slices.Min(active), slices.Max(stateful)-slices.Min(stateful)) > 1 {
		t.Fatalf("members have %v active tasks, %v of them stateful", active, stateful)
	}
}

func BenchmarkAssign(b *testing.B) {
	l, opts, members := layoutOf(5000, 5000), Options{Standbys: 1, Warmups: 2, Size: large}, make([]Member, 1000)
	for i := range members {
		members[i] = Member{ID: fmt.Sprint(i), Process: fmt.Sprint(i / 4)}
	}
	for _, change := range []string{"start", "join"} {
		b.Run("tasks=10000/members=1000/change="+change, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				Assign(l, members, opts)
			}
		})
		follow(members, Assign(l, members[4:], opts))
	}
}
