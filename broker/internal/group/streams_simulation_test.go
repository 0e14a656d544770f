// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group/tasks"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/streamstest"
)

// A streamsWorld is an application whose threads come, go, die and miss answers, on a broker that restarts.
type streamsWorld struct {
	*streamsBench
	rng     *rand.Rand
	threads []*streamThread
	started int
}

type streamThread struct {
	*streamstest.Member
	told      tasks.Set // the tasks of its last heartbeat that was answered
	endpoints []endpointPartitions
}

// No task is ever active on two members or twice in a process, and its member can always commit. When the faults end,
// all tasks run and all members know where.
func TestStreamsGroupInASimulation(t *testing.T) {
	testkit.Sequential(t)
	for i, seed := range testkit.Seeds(t, testkit.Size(20, 100, 2000)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			if log := simulateStreams(t, seed); i < 10 && !reflect.DeepEqual(log, simulateStreams(t, seed)) {
				t.Error("the same seed wrote another log")
			}
		})
	}
}

func simulateStreams(t *testing.T, seed uint64) []Record {
	w := &streamsWorld{streamsBench: newStreamsBench(t), rng: rand.New(rand.NewPCG(seed, 0))}
	w.end = 50_000
	w.cfg.InitialDelay, w.cfg.AssignmentInterval = time.Duration(seed%2)*time.Second, time.Duration(seed%3)*time.Second
	w.setPartitions(5)
	for range 300 {
		w.disturb()
		w.checkSafety()
	}
	w.setPartitions(6)
	w.start()
	for range 50 {
		w.wait(5 * time.Second)
		for _, th := range w.threads {
			w.heartbeat(th, w.end, false)
		}
		w.checkSafety()
	}
	w.checkRest(12)
	return w.log
}

func (w *streamsWorld) disturb() {
	w.wait(time.Duration(w.rng.IntN(2000)) * time.Millisecond)
	i := w.rng.IntN(max(1, len(w.threads)))
	switch n := w.rng.IntN(100); {
	case len(w.threads) == 0 || n < 6 && len(w.threads) < 6:
		w.start()
	case n < 9:
		w.send(w.threads[i].Member, leaving)
		fallthrough
	case n < 10:
		w.threads = slices.Delete(w.threads, i, i+1)
	case n < 11:
		w.threads[i].Epoch, w.threads[i].Tasks = 0, kmsg.StreamsAssignment{}
	case n < 12:
		w.restart(w.rng.IntN(2*len(w.log) + 1))
	case n < 13:
		w.setPartitions(w.rng.Int32N(8))
	case n < 15:
		w.cfg.Standbys, w.cfg.Warmups = w.rng.IntN(3), w.rng.IntN(3)
	default:
		w.heartbeat(w.threads[i], w.rng.Int64N(w.end), n < 25)
	}
}

// start starts a thread in one of four processes. One thread of each may be static.
func (w *streamsWorld) start() {
	w.started++
	process := w.rng.IntN(4)
	m := staticCounter(fmt.Sprint(w.rng.IntN(10), "-", w.started), fmt.Sprint(process))
	m.Port = uint16(8000 + process)
	if w.rng.IntN(2) == 0 || slices.ContainsFunc(w.threads, func(th *streamThread) bool { return equalPtr(th.Instance, m.Instance) }) {
		m.Instance = nil
	}
	w.threads = append(w.threads, &streamThread{Member: m})
}

// heartbeat sends the tasks only if they have changed or an answer was lost, as Java does.
func (w *streamsWorld) heartbeat(th *streamThread, restored int64, lost bool) {
	resp := w.send(th.Member, restoredTo(restored), func(r *streamsBeat) {
		if th.Epoch > 0 && th.told != nil && maps.Equal(th.told, tasksOf(th.Member)) {
			r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = nil, nil, nil
		}
	})
	th.told = nil
	switch code := resp.ErrorCode; {
	case lost:
	case slices.Contains([]int16{errUnknownMemberID, errFencedMemberEpoch, errUnreleasedInstanceID}, code):
		th.Epoch, th.Tasks = 0, kmsg.StreamsAssignment{}
	case code != errNone:
		w.t.Fatalf("%s: %s", th.ID, *resp.ErrorMessage)
	default:
		th.told = tasksOf(th.Member)
		if th.Obey(resp); resp.PartitionsByUserEndpoint != nil {
			th.endpoints = resp.PartitionsByUserEndpoint
		}
	}
}

// checkSafety looks at what the threads believe. One that has lost its session may believe anything, but can't commit.
func (w *streamsWorld) checkSafety() {
	s, _ := kindOf[*streamsGroup](w.core.groups["app"])
	hosts := make(map[tasks.ID][]*streamThread)
	for _, th := range w.threads {
		mine := tasksOf(th.Member)
		for _, id := range slices.SortedFunc(maps.Keys(mine), tasks.ID.Compare) {
			if s.members[th.ID] == nil {
				w.expect("commit of a zombie", w.commit(th.Member, id), errUnknownMemberID)
				continue
			}
			if mine[id] == tasks.Active && s.members[th.ID].epoch != th.Epoch {
				w.expect("commit after a lost answer", w.commit(th.Member, id), errNone)
			}
			for _, other := range hosts[id] {
				if other.Process == th.Process || mine[id] == tasks.Active && tasksOf(other.Member)[id] == tasks.Active {
					w.t.Fatalf("%s and %s both run %v", th.ID, other.ID, id)
				}
			}
			hosts[id] = append(hosts[id], th)
		}
	}
}

func (w *streamsWorld) checkRest(total int) {
	w.expect("state", w.describe().State, "Stable")
	ports := make(map[tasks.ID]uint16)
	for _, th := range w.threads {
		w.expect("warm-up tasks", len(th.Tasks.WarmupTasks), 0)
		active := tasks.NewSet(th.Tasks.ActiveTasks, nil, nil)
		w.expect("has its share", len(active) >= total/len(w.threads), true)
		for id := range active {
			ports[id] = th.Port
		}
	}
	w.expect("active tasks", len(ports), total)
	for _, th := range w.threads {
		known := make(map[tasks.ID]uint16)
		for _, e := range th.endpoints {
			for _, of := range e.ActivePartitions {
				for _, p := range of.Partitions {
					known[tasks.ID{Subtopology: map[bool]string{true: "0", false: "1"}[of.Topic == "lines"], Partition: p}] = e.UserEndpoint.Port
				}
			}
		}
		w.expect("endpoints known to "+th.ID, fmt.Sprint(known), fmt.Sprint(ports))
	}
}
