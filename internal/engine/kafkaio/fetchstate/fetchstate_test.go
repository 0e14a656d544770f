// SPDX-License-Identifier: Apache-2.0

package fetchstate

import (
	"errors"
	"slices"
	"testing"
	"time"

	diff "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/plan"
)

var (
	cursorA = assign.Partition{Topic: "t", Num: 0}
	cursorB = assign.Partition{Topic: "t", Num: 1}
	first   = Conn{Node: 1}
	second  = Conn{Node: 1, Second: true}
)

// ledBy is what the cluster says of topic t, of two partitions.
func ledBy(node, epoch int32) *TopicLeaders {
	return &TopicLeaders{ID: [16]byte{1}, Partitions: []Leader{{node, epoch}, {node, epoch}}}
}

// flowing gives cursors for partitions that flow from an offset on, led by node 1 in epoch 5.
func flowing(keep, offset int64, epoch int32, parts ...assign.Partition) *Set {
	s := NewSet(keep)
	s.Assign(parts)
	s.startLookups()
	s.SetLeaders("t", ledBy(1, 5))
	for _, p := range parts {
		s.Begin(p, offset, epoch)
	}
	s.Resume(parts)
	return s
}

// asked is an item of a request in short, in the order of partitions.
type asked struct {
	What   Kind
	Num    int32
	Offset int64
	Epoch  int32
}

func (r *Request) asked() []asked {
	var all []asked
	for _, it := range r.items {
		all = append(all, asked{r.Kind, it.Partition.Num, it.Offset, it.Epoch})
	}
	return all
}

func wantNext(t *testing.T, s *Set, w Conn, want ...asked) *Request {
	t.Helper()
	j := s.Next(w)
	if d := diff.Diff(want, j.asked()); d != "" {
		t.Fatalf("asked for (-want +got):\n%s", d)
	}
	return &j
}

// brought is an answer with records up to an offset, of epoch 5.
func brought(from, next int64) *Result {
	a := &Result{Fetched: batch.Fetched{Next: next, Epoch: 5, Memory: int(next-from) * 100}, end: next, hasBytes: true}
	for o := from; o < next; o++ {
		a.Records = append(a.Records, plan.Raw{Offset: o})
	}
	return a
}

// empty is what a fetch brings when there is nothing.
func empty(at int64) *Result { return &Result{Fetched: batch.Fetched{Next: at, Epoch: -1}} }

// offsets gives the first and last offset of each batch that take gives.
func taken(t *testing.T, s *Set) [][2]int64 {
	t.Helper()
	batches, errs := s.Take()
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	var got [][2]int64
	for _, b := range batches {
		got = append(got, [2]int64{b.Records[0].Offset, b.Records[len(b.Records)-1].Offset})
	}
	return got
}

func wantTaken(t *testing.T, s *Set, want ...[2]int64) {
	t.Helper()
	if d := diff.Diff(want, taken(t, s)); d != "" {
		t.Fatalf("batches (-want +got):\n%s", d)
	}
}

func TestACursorIsFetchedWhenItFlowsIsLedAndItsOffsetIsKnown(t *testing.T) {
	steps := []func(s *Set){
		func(s *Set) { s.Resume([]assign.Partition{cursorA}) },
		func(s *Set) { s.SetLeaders("t", ledBy(1, 5)) },
		func(s *Set) { s.Begin(cursorA, 7, -1) },
	}
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		s := NewSet(0)
		s.Assign([]assign.Partition{cursorA})
		if topics := s.startLookups(); !slices.Equal(topics, []string{"t"}) || len(s.startLookups()) > 0 {
			t.Fatalf("leaders are asked for of %v, want t once", topics)
		}
		for _, i := range order {
			if j := s.Next(first); j.Kind != Nothing {
				t.Errorf("order %v: asked for %v before all is known", order, j.asked())
			}
			steps[i](s)
		}
		wantNext(t, s, first, asked{Fetch, 0, 7, -1})
		wantNext(t, s, first)
	}
}

func TestWhatIsFetchedIsPolledOnceAndTheNextIsAskedForThen(t *testing.T) {
	s := flowing(0, 7, -1, cursorA)
	j := wantNext(t, s, first, asked{Fetch, 0, 7, -1})
	s.Done(j, []*Result{brought(7, 10)})
	wantNext(t, s, first) // a broker is one answer ahead
	s.wake = nil
	wantTaken(t, s, [2]int64{7, 9})
	if !slices.Contains(s.wake, 1) {
		t.Error("the broker's way is not told that it goes on")
	}
	wantTaken(t, s)
	wantNext(t, s, first, asked{Fetch, 0, 10, 5})
}

func TestACursorGoesOnOverWhatHasNoRecords(t *testing.T) {
	s := flowing(0, 7, -1, cursorA)
	j := wantNext(t, s, first, asked{Fetch, 0, 7, -1})
	s.Done(j, []*Result{{Fetched: batch.Fetched{Next: 9, Epoch: 5}, hasBytes: true}})
	if s.Pollable() {
		t.Error("there is something to poll")
	}
	j = wantNext(t, s, first, asked{Fetch, 0, 9, 5})
	s.Done(j, []*Result{empty(9)})
	wantNext(t, s, first, asked{Fetch, 0, 9, 5})
}

func TestAPausedCursorKeepsWhatHasComeIfThereIsRoom(t *testing.T) {
	tests := []struct {
		name  string
		keep  int64
		again bool
	}{
		{"no bound", 0, false},
		{"there is room", 300, false},
		{"there is none", 299, true},
	}
	for _, tt := range tests {
		for _, late := range []bool{false, true} {
			name := tt.name + ", paused before it comes"
			if !late {
				name = tt.name + ", paused after it has come"
			}
			t.Run(name, func(t *testing.T) {
				s := flowing(tt.keep, 7, 4, cursorA, cursorB)
				s.Done(new(s.Next(first)), []*Result{{offset: 100}, {offset: 100}}) // the check
				j := wantNext(t, s, first, asked{Fetch, 0, 7, 4}, asked{Fetch, 1, 7, 4})
				if late {
					s.Pause([]assign.Partition{cursorA})
				}
				s.Done(j, []*Result{brought(7, 10), empty(7)})
				s.Pause([]assign.Partition{cursorA})
				wantTaken(t, s)
				j = wantNext(t, s, first, asked{Fetch, 1, 7, 4}) // it holds the other not up
				s.Done(j, []*Result{empty(7)})
				s.Resume([]assign.Partition{cursorA})
				if s.keptBytes != 0 {
					t.Errorf("%d bytes are counted as kept", s.keptBytes)
				}
				if tt.again {
					wantTaken(t, s)
					wantNext(t, s, first, asked{Fetch, 0, 7, 4}, asked{Fetch, 1, 7, 4})
					return
				}
				wantNext(t, s, first)
				wantTaken(t, s, [2]int64{7, 9})
				wantNext(t, s, first, asked{Fetch, 0, 10, 5}, asked{Fetch, 1, 7, 4})
			})
		}
	}
}

func TestASoughtCursorForgetsWhatWasAskedForBefore(t *testing.T) {
	s := flowing(0, 7, 4, cursorA, cursorB)
	s.Done(new(s.Next(first)), []*Result{{offset: 100}, {offset: 100}})
	j := wantNext(t, s, first, asked{Fetch, 0, 7, 4}, asked{Fetch, 1, 7, 4})
	s.Done(j, []*Result{empty(7), brought(7, 8)})
	wantTaken(t, s, [2]int64{7, 7})
	j = wantNext(t, s, first, asked{Fetch, 0, 7, 4}, asked{Fetch, 1, 8, 5})
	s.Seek(map[assign.Partition]int64{cursorA: 3, {Topic: "other", Num: 0}: 1})
	k := wantNext(t, s, second, asked{Fetch, 0, 3, -1}) // at once, not after the late answer
	s.Done(j, []*Result{brought(7, 9), brought(8, 9)})
	wantTaken(t, s, [2]int64{8, 8})
	s.Done(k, []*Result{brought(3, 5)})
	s.Seek(map[assign.Partition]int64{cursorA: 4}) // drops what is ahead
	wantTaken(t, s)
	wantNext(t, s, first, asked{Fetch, 0, 4, -1}, asked{Fetch, 1, 9, 5})
}

func TestACursorIsNotSoughtBeforeItBegins(t *testing.T) {
	s := NewSet(0)
	s.Assign([]assign.Partition{cursorA})
	s.SetLeaders("t", ledBy(1, 5))
	s.Resume([]assign.Partition{cursorA})
	s.Seek(map[assign.Partition]int64{cursorA: 3})
	wantNext(t, s, first)
	s.Begin(cursorA, 7, -1)
	wantNext(t, s, first, asked{Fetch, 0, 7, -1})
}

func TestAPartitionThatComesBackForgetsWhatItWas(t *testing.T) {
	s := flowing(0, 7, -1, cursorA)
	j := wantNext(t, s, first, asked{Fetch, 0, 7, -1})
	s.Drop([]assign.Partition{cursorA})
	s.Assign([]assign.Partition{cursorA})
	s.SetLeaders("t", ledBy(1, 5))
	s.Begin(cursorA, 3, -1)
	s.Done(j, []*Result{brought(7, 9)})
	s.Resume([]assign.Partition{cursorA})
	wantTaken(t, s)
	j = wantNext(t, s, first, asked{Fetch, 0, 3, -1})
	s.Done(j, []*Result{brought(3, 5)})
	s.Drop([]assign.Partition{cursorA})
	if wantTaken(t, s); len(s.order) > 0 {
		t.Error("it is there still")
	}
}

// wantGone checks which offset of partition 0 is to be replaced, and returns the item.
func wantGone(t *testing.T, s *Set, offset int64) Item {
	t.Helper()
	if len(s.outOfRange) != 1 || s.outOfRange[0].Partition != cursorA || s.outOfRange[0].Offset != offset {
		t.Fatalf("gone are %v, want offset %d of partition 0", s.outOfRange, offset)
	}
	it := s.outOfRange[0]
	s.outOfRange = nil
	return it
}

func TestAnOffsetThatIsOutOfRangeIsReplaced(t *testing.T) {
	for name, meanwhile := range map[string]func(s *Set){
		"nothing happens meanwhile":       func(*Set) {},
		"it is sought meanwhile: not yet": func(s *Set) { s.Seek(map[assign.Partition]int64{cursorA: 3}) },
		"it is lost meanwhile":            func(s *Set) { s.Drop([]assign.Partition{cursorA}) },
	} {
		t.Run(name, func(t *testing.T) {
			s := flowing(0, 7, -1, cursorA)
			j := wantNext(t, s, first, asked{Fetch, 0, 7, -1})
			s.Done(j, []*Result{{err: errors.New("out of range"), outOfRange: true}})
			s.SetLeaders("t", ledBy(1, 5))
			wantNext(t, s, first)
			it := wantGone(t, s, 7)
			meanwhile(s)
			s.Replace(it, 9, 5)
			if s.parts[cursorA] == nil {
				wantNext(t, s, first)
				return
			}
			s.Done(wantNext(t, s, first, asked{EpochEnds, 0, 9, 5}), []*Result{{offset: 20, epoch: 5}})
			wantNext(t, s, first, asked{Fetch, 0, 9, 5})
			if _, errs := s.Take(); len(errs) > 0 {
				t.Errorf("it surfaces: %v", errs)
			}
		})
	}
}

func TestANewLeaderIsAskedWhetherItHasWhatWasRead(t *testing.T) {
	tests := []struct {
		name  string
		moved bool // something was fetched before
		end   Result
		want  asked
	}{
		{"it has", true, Result{offset: 12, epoch: 5}, asked{Fetch, 0, 10, 5}},
		{"its log is shorter", true, Result{offset: 8, epoch: 4}, asked{Fetch, 0, 8, 4}},
		{"it does not know the epoch", true, Result{offset: -1, epoch: -1}, asked{}},
		{"it does not know the epoch of what was committed", false, Result{offset: -1, epoch: -1}, asked{Fetch, 0, 10, 5}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			at, epoch := int64(10), int32(5)
			if tt.moved {
				at, epoch = 7, -1
			}
			s := flowing(0, at, epoch, cursorA)
			if tt.moved {
				j := wantNext(t, s, first, asked{Fetch, 0, 7, -1})
				s.Done(j, []*Result{brought(7, 10)})
				wantTaken(t, s, [2]int64{7, 9})
				j = wantNext(t, s, first, asked{Fetch, 0, 10, 5})
				s.Done(j, []*Result{{err: errors.New("fenced"), retriable: true}})
				if topics := s.startLookups(); len(topics) > 0 {
					t.Errorf("leaders are asked for of %v, and are already", topics)
				}
				s.SetLeaders("t", ledBy(1, 6))
			}
			j := wantNext(t, s, first, asked{EpochEnds, 0, 10, 5})
			s.Done(j, []*Result{&tt.end})
			if tt.want == (asked{}) {
				wantGone(t, s, 10)
				return
			}
			wantNext(t, s, first, tt.want)
		})
	}
}

// Without the second way it would wait for as long as the broker waits for records of others.
func TestACursorThatBeginsToFlowTakesTheSecondWay(t *testing.T) {
	s := flowing(0, 7, -1, cursorA, cursorB)
	s.Pause([]assign.Partition{cursorB})
	wantNext(t, s, second) // nobody has to wait
	j := wantNext(t, s, first, asked{Fetch, 0, 7, -1})
	wantNext(t, s, second)
	s.wake = nil
	s.Resume([]assign.Partition{cursorB})
	if !slices.Contains(s.wake, 1) {
		t.Error("the broker's ways are not told")
	}
	k := wantNext(t, s, second, asked{Fetch, 1, 7, -1})
	wantWait(t, j, time.Second)
	wantWait(t, k, secondWait)
	s.Done(k, []*Result{empty(7)})
	k = wantNext(t, s, second, asked{Fetch, 1, 7, -1})
	wantWait(t, k, 2*secondWait)
	s.Done(k, []*Result{brought(7, 8)})
	wantNext(t, s, second) // one answer ahead here too
	s.Done(j, []*Result{empty(7)})
	wantTaken(t, s, [2]int64{7, 7})
	wantNext(t, s, first, asked{Fetch, 0, 7, -1}, asked{Fetch, 1, 8, 5})
}

func wantWait(t *testing.T, r *Request, want time.Duration) {
	t.Helper()
	if got := r.Wait(time.Second); got != want {
		t.Errorf("the broker may wait %v, want %v", got, want)
	}
}

// Idle partitions may occupy both connections, and a partition with a backlog would wait for one of them after each pause.
func TestTheSecondWayWaitsBrieflyWhileAnotherPartitionHasABacklog(t *testing.T) {
	cursorC := assign.Partition{Topic: "t", Num: 2}
	for name, backlog := range map[string]func(s *Set, fetch *Request){
		"by its end": func(s *Set, fetch *Request) {
			more := brought(7, 8)
			more.end = 100
			s.Done(fetch, []*Result{more})
			wantTaken(t, s, [2]int64{7, 7})
			s.Resume([]assign.Partition{cursorB})
			wantNext(t, s, first, asked{Fetch, 0, 8, 5}, asked{Fetch, 1, 7, -1})
		},
		"by its pause": func(s *Set, fetch *Request) {
			s.Done(fetch, []*Result{brought(7, 8)})
			s.Pause([]assign.Partition{cursorA})
			s.Resume([]assign.Partition{cursorB})
			wantNext(t, s, first, asked{Fetch, 1, 7, -1})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := flowing(0, 7, -1, cursorA, cursorB, cursorC)
			s.SetLeaders("t", &TopicLeaders{ID: [16]byte{1}, Partitions: slices.Repeat([]Leader{{1, 5}}, 3)})
			s.Pause([]assign.Partition{cursorB, cursorC})
			backlog(s, wantNext(t, s, first, asked{Fetch, 0, 7, -1}))
			s.Resume([]assign.Partition{cursorC})
			for _, want := range []time.Duration{backlogWait, 2 * backlogWait, 3 * backlogWait} {
				k := wantNext(t, s, second, asked{Fetch, 2, 7, -1})
				wantWait(t, k, want)
				s.Done(k, []*Result{empty(7)})
			}
			s.Done(wantNext(t, s, second, asked{Fetch, 2, 7, -1}), []*Result{brought(7, 8)})
			wantTaken(t, s, [2]int64{7, 7})
			wantWait(t, wantNext(t, s, second, asked{Fetch, 2, 8, 5}), backlogWait)
		})
	}
}

func TestAFailureThatPassesHasTheLeadersAskedForAgain(t *testing.T) {
	for name, answers := range map[string][]*Result{
		"a code":                          {{err: errors.New("not the leader"), retriable: true}},
		"no answer":                       nil,
		"an answer that lacks it":         {nil},
		"an answer without a whole batch": {{Fetched: batch.Fetched{Next: 7, Epoch: -1}, hasBytes: true}},
	} {
		t.Run(name, func(t *testing.T) {
			s := flowing(0, 7, -1, cursorA)
			now := s.parts[cursorA].topicLeaders
			if _, _, ok := s.LeaderNeeded("t", now); ok {
				t.Error("leaders are asked for before anything fails")
			}
			for tries := 1; tries < 3; tries++ {
				j := wantNext(t, s, first, asked{Fetch, 0, 7, -1})
				s.Done(j, answers)
				wantNext(t, s, first)
				if topics := s.startLookups(); len(topics) != 2-tries {
					t.Errorf("leaders are asked for of %v", topics)
				}
				if n, stale, ok := s.LeaderNeeded("t", now); n != tries || !stale || !ok {
					t.Errorf("%d failures, known to have failed: %v, wanted: %v; want %d, true, true", n, stale, ok, tries)
				}
				s.SetLeaders("t", now)
			}
			j := wantNext(t, s, first, asked{Fetch, 0, 7, -1})
			s.Done(j, []*Result{empty(7)})
			if n := s.parts[cursorA].tries; n != 0 {
				t.Errorf("%d failures are counted after a success", n)
			}
		})
	}
}

func TestAFailureThatStaysEndsTheCursorAlone(t *testing.T) {
	s := flowing(0, 7, -1, cursorA, cursorB)
	j := wantNext(t, s, first, asked{Fetch, 0, 7, -1}, asked{Fetch, 1, 7, -1})
	broken := errors.New("broken")
	s.Done(j, []*Result{{err: broken}, brought(7, 8)})
	if !s.Pollable() {
		t.Error("there is nothing to poll")
	}
	if _, errs := s.Take(); len(errs) != 1 || !errors.Is(errs[0], broken) {
		t.Errorf("errors %v, want the one", errs)
	}
	wantNext(t, s, first, asked{Fetch, 1, 8, 5})
	if topics := s.startLookups(); len(topics) > 0 {
		t.Errorf("leaders are asked for of %v", topics)
	}
}

func TestWhoseLeaderIsNotKnownWaits(t *testing.T) {
	tests := []struct {
		name string
		says *TopicLeaders
		want int32 // the node that is asked, -1 for none
	}{
		{"another leader", ledBy(2, 6), 2},
		{"no leader", ledBy(-1, 6), -1},
		{"an epoch from before", ledBy(2, 4), -1},
		{"a topic of the same name", &TopicLeaders{ID: [16]byte{2}, Partitions: []Leader{{2, 6}}}, -1},
		{"fewer partitions", &TopicLeaders{ID: [16]byte{1}}, -1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := flowing(0, 7, -1, cursorA)
			j := wantNext(t, s, first, asked{Fetch, 0, 7, -1})
			s.Done(j, []*Result{brought(7, 8)})
			wantTaken(t, s, [2]int64{7, 7})
			s.Done(new(s.Next(first)), nil)
			s.startLookups()
			s.SetLeaders("t", tt.says)
			for node := range int32(3) {
				if j := s.Next(Conn{Node: node}); (j.Kind != Nothing) != (node == tt.want) {
					t.Errorf("broker %d is asked for %v", node, j.asked())
				}
			}
			if tries, _, ok := s.LeaderNeeded("t", nil); ok != (tt.want < 0) || ok && tries != 2 {
				t.Errorf("a leader is looked for: %v after %d failures", ok, tries)
			}
		})
	}
}

// A cluster that was restored from a copy has older leader epochs than its members have seen.
func TestAnOlderLeaderEpochThatStaysIsBelieved(t *testing.T) {
	s := flowing(0, 7, -1, cursorA)
	s.Done(wantNext(t, s, first, asked{Fetch, 0, 7, -1}), []*Result{brought(7, 8)})
	wantTaken(t, s, [2]int64{7, 7})
	s.Done(new(s.Next(first)), nil)
	for s.parts[cursorA].tries < olderTries {
		wantNext(t, s, first)
		s.SetLeaders("t", ledBy(1, 2))
	}
	s.SetLeaders("t", ledBy(1, 2))
	wantNext(t, s, first, asked{EpochEnds, 0, 8, 5})
}

// What was known of a topic may be that of one of its name that was there before.
func TestACursorTakesTheTopicThatIsThereWhenItIsFetched(t *testing.T) {
	s := NewSet(0)
	s.Assign([]assign.Partition{cursorA})
	s.SetLeaders("t", ledBy(1, 5))
	s.Begin(cursorA, 7, -1)
	s.Resume([]assign.Partition{cursorA})
	s.Done(wantNext(t, s, first, asked{Fetch, 0, 7, -1}), []*Result{{err: errors.New("unknown topic id"), retriable: true}})
	s.SetLeaders("t", &TopicLeaders{ID: [16]byte{2}, Partitions: []Leader{{1, 0}}})
	if j := wantNext(t, s, first, asked{Fetch, 0, 7, -1}); j.items[0].id != [16]byte{2} {
		t.Errorf("the topic with id %v is fetched", j.items[0].id)
	}
}

func TestATopicThatMayNotBeSeenEndsItsCursors(t *testing.T) {
	s := NewSet(0)
	s.Assign([]assign.Partition{cursorA})
	s.startLookups()
	s.LeaderLookupFailed("t", errors.New("unknown"), false)
	if s.Pollable() {
		t.Error("a topic that is not known yet is an error")
	}
	s.LeaderLookupFailed("t", errors.New("not allowed"), true)
	if _, errs := s.Take(); len(errs) != 1 {
		t.Errorf("errors %v, want one", errs)
	}
	if _, _, ok := s.LeaderNeeded("t", nil); ok {
		t.Error("the leader is still looked for")
	}
}

// A broker fills its answer from the first partition on.
func TestEachPartitionIsTheFirstOfARequestInTurn(t *testing.T) {
	parts := []assign.Partition{{Topic: "t", Num: 2}, {Topic: "t", Num: 0}, {Topic: "t", Num: 1}}
	s := NewSet(0)
	s.Assign(parts)
	s.SetLeaders("t", &TopicLeaders{Partitions: []Leader{{1, 5}, {1, 5}, {1, 5}}})
	for _, p := range parts {
		s.Begin(p, 0, -1)
	}
	s.Resume(parts)
	var got []int32
	for range 6 {
		j := s.Next(first)
		got = append(got, new(Session).Request(&j, 1).Topics[0].Partitions[0].Partition)
		s.Done(&j, []*Result{empty(0), empty(0), empty(0)})
	}
	if want := []int32{0, 1, 2, 0, 1, 2}; !slices.Equal(got, want) {
		t.Errorf("the first of each request are %v, want %v", got, want)
	}
}
