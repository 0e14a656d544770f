// SPDX-License-Identifier: Apache-2.0

// Package assign assigns the tasks of an application to the members of its group. It is deterministic: the result
// depends only on the input, not on the order of members, map iteration or time, so any member can lead the group.
//
// It assigns tasks, not partitions: partition p of every topic that a sub-topology reads goes to the same member. A
// round is one rebalance of the group. A copy is a member's local state of a task, whether active, standby or just left
// on disk. [Balance] works in phases, each in its own file:
//
//	layout   which sub-topologies exist (members may run different versions)
//	claims   which member owns each task, and which members have copies
//	quota    how many tasks of each sub-topology a member may get, for balance
//	spread   how many it does get, so that the fewest tasks move (a min-cost flow)
//	place    which tasks it gets
//	warmup   a task stays with its state until the new member has a copy (KIP-441)
//	standby  which members keep standby copies
//	settle   a task that moves is released first, and assigned in the next round (KIP-429)
package assign

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/processor/observe"
)

// TaskID identifies a task. The type is declared in the public package observe, because programs see it too.
type TaskID = observe.TaskID

// A Partition is one partition of a topic.
type Partition struct {
	Topic string
	Num   int32
}

// String formats the partition as Kafka's logs do, such as "topic-3".
func (p Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Num) }

// A Sub describes a sub-topology of a member's program.
type Sub struct {
	Name     string   // unique in its topology
	Topics   []string // its source topics, including repartition topics
	Patterns []string // patterns for further source topics, as written in the program
	Matched  []string // the matching topics that the member knows
	Stateful bool     // it has stores, which are costly to move
}

// A Role is what a member does with a task's state.
type Role uint8

// The roles, from least to most active.
const (
	Dormant Role = iota // the state is on disk and is not updated
	Standby             // the state is kept up to date from the changelogs
	Active              // the task runs here, or is being restored here
)

// A Copy is a member's local state of a task.
type Copy struct {
	Task TaskID
	Role Role
	// Position is the sum of the changelog offsets up to which the copy is complete, or -1 if unknown. Lags are
	// computed by comparing the positions of copies, so the leader need not fetch end offsets.
	Position int64
}

// Data is what a member reports about itself when it joins: the user data of its subscription.
type Data struct {
	ClientID string // for logs
	Address  string // host:port that the program advertises for its own use, or ""
	Queries  string // host:port that serves interactive queries (package query), or ""
	Rack     string // "" if unknown
	Capacity int32  // relative capacity, which is its number of workers; at least 1
	Standbys bool   // it can maintain standby copies
	Hops     bool   // its Millrace release supports ordered repartition topics
	Subs     []Sub
	Copies   []Copy
}

// A Member is one member of the group as the leader sees it.
type Member struct {
	ID         string
	Instance   string // the static instance id; "" for a dynamic member
	Generation int32  // the last generation that it took part in, or -1
	Topics     []string
	Owned      []Partition // the partitions that it has not released
	Data       Data
}

// Config configures the assignment.
type Config struct {
	Replicas int // standby copies of each stateful task. Default: 0.
	// Warmups is how many tasks may be warming up at a time, that is, having their state copied before they move.
	// Default: 0, in which case a stateful task moves immediately and is restored on its new member.
	Warmups int
	// AcceptableLag is how many records a copy may lag and still take over its task. Default: 10000, as in Kafka
	// Streams.
	AcceptableLag int64
}

// Input is the input of [Balance].
type Input struct {
	Members    []Member         // in any order
	Partitions map[string]int32 // the number of partitions of each topic
	// Last is the leader's view of the previous assignment. Balance uses it to give restarted static members their
	// tasks back. It may be empty.
	Last   View
	Config Config
}

// A Plan is the result of one round.
type Plan struct {
	Shares []Share // one per member, sorted by ID
	// FollowUp reports that some tasks wait for their old owner to release them. Another round follows the release.
	FollowUp bool
	// Warming reports that tasks will move once their state is copied. Another round follows then.
	Warming bool
	View    View // sent to all members
	// Gone lists the instance ids of the static members that were in the previous round and are not in this one.
	Gone []string
	// Unserved lists, sorted, the topics that nobody reads in this round, because the members' programs disagree on
	// which sub-topology reads them.
	Unserved []string
}

// A Share is one member's part of a plan. The lists are sorted.
type Share struct {
	ID         string
	Active     []TaskID    // tasks to run; the member gets all their partitions
	Partitions []Partition // the partitions to read; none is still owned by another member
	Standby    []TaskID    // tasks to keep a standby copy of
	Warmup     []TaskID    // tasks to copy, because they will move here
	Heard      uint64      // MatchedHash of the member's Data.Subs
	Layout     uint64      // LayoutHash of the member's Data.Subs
	Release    bool        // it must release owned partitions that are not in Partitions; others wait for them
}

const defaultAcceptableLag = 10_000

// Balance assigns the tasks.
func Balance(in Input) Plan {
	if in.Config.AcceptableLag <= 0 {
		in.Config.AcceptableLag = defaultAcceptableLag
	}
	p := newProblem(in)
	if len(p.members) == 0 {
		return Plan{} // no member is left to handle Gone
	}
	p.place(p.spread())
	p.planWarmups()
	p.standby()
	plan := p.settle()
	plan.Gone = p.gone(in.Last)
	slices.SortFunc(plan.Shares, func(a, b Share) int { return cmp.Compare(a.ID, b.ID) })
	return plan
}

// problem is the Input in the form that the phases work on, with members and tasks in slices and referred to by index.
// The order of the members does not change when a static member restarts. Tasks are sorted by sub-topology and
// partition.
type problem struct {
	cfg      Config
	members  []Member
	subs     []layout
	tasks    []task
	claims   map[Partition][]int // members that own a partition
	unserved []string
	warming  bool
}

// A task is the working state of one task during Balance. Members are indexes, and -1 means none.
type task struct {
	id       TaskID
	sub      int
	parts    []Partition
	owner    int      // the current owner
	home     int      // for a task without an owner: the member best prepared to run it
	copies   []holder // sorted by member
	size     int64    // the position of the most complete copy: an upper bound on the records to restore
	sized    bool     // size is known
	active   int      // the member that gets the task
	warmup   int      // the member that will get it once it has a copy
	standbys []int    // the members that keep standby copies
}

// A holder is a member that has a copy of a task's state. lag is how many records that copy is behind the most complete
// one.
type holder struct {
	member int
	role   Role
	lag    int64
}

// unknownLag is the lag of a copy whose position is unknown.
const unknownLag = int64(1) << 62

func newProblem(in Input) *problem {
	p := &problem{cfg: in.Config}
	p.members = slices.Clone(in.Members)
	slices.SortFunc(p.members, func(a, b Member) int {
		return cmp.Or(-boolCompare(a.Instance != "", b.Instance != ""), cmp.Compare(a.Instance, b.Instance), cmp.Compare(a.ID, b.ID))
	})
	p.members = slices.CompactFunc(p.members, func(a, b Member) bool { return a.ID == b.ID })
	for i := range p.members {
		d := &p.members[i].Data
		d.Capacity = min(max(d.Capacity, 1), maxCapacity)
	}
	p.chooseSubs(in.Partitions)
	p.claim(in.Last)
	return p
}

// maxCapacity stops one member from taking all tasks by claiming a huge capacity, and prevents overflow.
const maxCapacity = 1 << 12

func boolCompare(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func (p *problem) capacity(m int) int { return int(p.members[m].Data.Capacity) }

// copyAt returns a member's copy.
func (t *task) copyAt(m int) (holder, bool) {
	for _, h := range t.copies {
		if h.member == m {
			return h, true
		}
	}
	return holder{}, false
}

func compareTasks(id, to TaskID) int {
	return cmp.Or(cmp.Compare(id.Sub, to.Sub), cmp.Compare(id.Partition, to.Partition))
}

// Compare orders partitions by topic and number.
func (p Partition) Compare(to Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, to.Topic), cmp.Compare(p.Num, to.Num))
}
