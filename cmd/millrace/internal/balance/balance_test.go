// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// A world is the arguments of a plan.
type world struct {
	brokers    []Broker
	partitions []Partition
}

func brokersIn(n, racks int) (all []Broker) {
	for i := range n {
		all = append(all, Broker{ID: int32(i + 1), Rack: fmt.Sprint(i % racks)})
	}
	return all
}

// randomWorld has replicas on a random range of brokers, which may be fewer than those that take replicas, or more.
func randomWorld(r *rand.Rand, topics, racks int, oneFactor bool) world {
	w := world{brokers: brokersIn(1+r.IntN(9), racks)}
	used, factor := 1+r.IntN(len(w.brokers)+2), 1+r.IntN(min(4, len(w.brokers)))
	for t := range topics {
		if !oneFactor {
			factor = 1 + r.IntN(min(4, len(w.brokers)))
		}
		has := min(used, []int{factor, factor, 1 + r.IntN(4)}[r.IntN(3)])
		for range 1 + r.IntN([]int{3, 30}[r.IntN(2)]) {
			p := Partition{Topic: fmt.Sprint(t), Factor: factor}
			for _, b := range r.Perm(used)[:has] {
				p.Replicas = append(p.Replicas, int32(b+1))
			}
			w.partitions = append(w.partitions, p)
		}
	}
	return w
}

func (w world) after(plan [][]int32) world {
	w.partitions = slices.Clone(w.partitions)
	for i := range plan {
		w.partitions[i].Replicas = plan[i]
	}
	return w
}

// count returns by broker how many of the first n replicas of each partition it has, of one topic or with "" of all.
func (w world) count(topic string, n int) []int {
	all := make([]int, len(w.brokers))
	for _, p := range w.partitions {
		for _, id := range p.Replicas[:min(n, len(p.Replicas))] {
			if int(id) <= len(all) && (topic == "" || topic == p.Topic) {
				all[id-1]++
			}
		}
	}
	return all
}

const allReplicas = 99

func (w world) topics() (all []string) {
	for _, p := range w.partitions {
		all = append(all, p.Topic)
	}
	return slices.Compact(all)
}

// copies counts the replicas that a plan puts on another broker.
func (w world) copies(plan [][]int32) (n int) {
	for i, p := range w.partitions {
		for _, id := range plan[i] {
			if !slices.Contains(p.Replicas, id) {
				n++
			}
		}
	}
	return n
}

// fewestCopies is a lower bound for any plan that makes a topic even: what the brokers lack, or what the partitions lack.
func (w world) fewestCopies(topic string) int {
	total, partitionsLack := 0, 0
	for _, p := range w.partitions {
		if p.Topic == topic {
			total += p.Factor
			stay := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return int(id) > len(w.brokers) })
			partitionsLack += max(0, p.Factor-len(stay))
		}
	}
	has, brokersLack := w.count(topic, allReplicas), 0
	slices.Sort(has)
	for i, n := range has {
		brokersLack += max(0, (total+i)/len(has)-n)
	}
	return max(brokersLack, partitionsLack)
}

func spread(counts []int) int { return slices.Max(counts) - slices.Min(counts) }

func forSeeds(t *testing.T, check func(r *rand.Rand) error) {
	t.Helper()
	seeds := uint64(500)
	if testkit.Long() {
		seeds = 20000
	}
	for _, seed := range testkit.Seeds(t, seeds) {
		if err := check(rand.New(rand.NewPCG(seed, 0))); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// checkPlan checks what holds of every plan of Even.
func (w world) checkPlan(plan [][]int32, racks int) error {
	for i, on := range plan {
		in := map[string]bool{}
		for j, id := range on {
			if int(id) > len(w.brokers) || slices.Contains(on[:j], id) {
				return fmt.Errorf("partition %d is on %v of %d brokers", i, on, len(w.brokers))
			}
			in[w.brokers[id-1].Rack] = true
		}
		if factor := w.partitions[i].Factor; len(on) != factor || len(in) != min(factor, racks, len(w.brokers)) {
			return fmt.Errorf("partition %d with factor %d is on %v, in %d of %d racks", i, factor, on, len(in), racks)
		}
	}
	if again := Even(w.brokers, w.after(plan).partitions); !slices.EqualFunc(again, plan, slices.Equal) {
		return fmt.Errorf("the plan %v becomes %v when it is planned again", plan, again)
	}
	return nil
}

func TestReplicasAndLeadersAreEvenWithinOne(t *testing.T) {
	forSeeds(t, func(r *rand.Rand) error {
		oneFactor := r.IntN(2) == 0
		w := randomWorld(r, 1+r.IntN(6), 1, oneFactor)
		plan := Even(w.brokers, w.partitions)
		for _, topic := range append(w.topics(), "") {
			if got := w.after(plan).count(topic, allReplicas); spread(got) > 1 {
				return fmt.Errorf("replicas of topic %q by broker: %v", topic, got)
			}
		}
		// With mixed factors, the only replicas of some topics may decide who leads.
		if got := w.after(plan).count("", 1); oneFactor && spread(got) > 1 {
			return fmt.Errorf("leaders by broker: %v", got)
		}
		return w.checkPlan(plan, 1)
	})
}

func TestPartitionsAreInAsManyRacksAsPossibleAndEachRackIsEven(t *testing.T) {
	forSeeds(t, func(r *rand.Rand) error {
		racks := 2 + r.IntN(3)
		w := randomWorld(r, 1+r.IntN(6), racks, false)
		plan := Even(w.brokers, w.partitions)
		for _, topic := range append(w.topics(), "") {
			got := w.after(plan).count(topic, allReplicas)
			for a := range got {
				for b := range got {
					if sameSize := len(got)%racks == 0; got[a]-got[b] > 1 && (a%racks == b%racks || sameSize && topic != "") {
						return fmt.Errorf("replicas of topic %q by broker, in %d racks: %v", topic, racks, got)
					}
				}
			}
		}
		return w.checkPlan(plan, racks)
	})
}

func TestPlansCopyFewReplicas(t *testing.T) {
	copies, fewest := 0, 0
	forSeeds(t, func(r *rand.Rand) error {
		w := randomWorld(r, 1+r.IntN(6), 1, false)
		got, bound := w.copies(Even(w.brokers, w.partitions)), 0
		for _, topic := range w.topics() {
			bound += w.fewestCopies(topic)
		}
		if copies, fewest = copies+got, fewest+bound; got > bound+bound/4+len(w.brokers) {
			return fmt.Errorf("%d copies, the lower bound is %d", got, bound)
		}
		return nil
	})
	t.Logf("%d copies, the lower bound is %d", copies, fewest)
	if copies > fewest+fewest/20 {
		t.Error("that is over 5% more")
	}
}

func TestANewBrokerGetsItsShareAndNothingElseMoves(t *testing.T) {
	forSeeds(t, func(r *rand.Rand) error {
		w := randomWorld(r, 1, 1, true)
		w = w.after(Even(w.brokers, w.partitions))
		w.brokers = brokersIn(len(w.brokers)+1, 1)
		if got, want := w.copies(Even(w.brokers, w.partitions)), w.fewestCopies("0"); got != want {
			return fmt.Errorf("%d copies, want %d", got, want)
		}
		return nil
	})
}

func TestReplicasStayOnADeadBrokerIfNoOtherIsLeft(t *testing.T) {
	got := Even(brokersIn(2, 1), []Partition{{"t", []int32{3, 1, 2}, 3}, {"u", []int32{3, 2}, 2}})
	if want := [][]int32{{1, 3, 2}, {2, 1}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("Even = %v, want %v", got, want)
	}
}

func TestEvacuateMovesOnlyTheReplicasOfOneBroker(t *testing.T) {
	forSeeds(t, func(r *rand.Rand) error {
		racks := 1 + r.IntN(3)
		w := randomWorld(r, 1+r.IntN(6), racks, false)
		w = w.after(Even(w.brokers, w.partitions))
		gone := int32(len(w.brokers))
		w.brokers = w.brokers[:gone-1]
		for i, on := range Evacuate(w.brokers, w.partitions, gone) {
			p, in := w.partitions[i], map[string]bool{}
			lost := slices.ContainsFunc(p.Replicas, func(id int32) bool { return id != gone && !slices.Contains(on, id) })
			if lost || slices.Contains(on, gone) || len(on) != min(p.Factor, len(w.brokers)) || !slices.Contains(p.Replicas, gone) && !slices.Equal(on, p.Replicas) {
				return fmt.Errorf("without broker %d, %v becomes %v", gone, p.Replicas, on)
			}
			for _, id := range on {
				in[w.brokers[id-1].Rack] = true
			}
			if len(in) != min(len(on), racks) {
				return fmt.Errorf("%v is in %d of %d racks", on, len(in), racks)
			}
		}
		return nil
	})
}

// grown has partitions with 3 replicas on 6 brokers, which become 13 in racks of unequal size.
func grown(partitions, perTopic int) world {
	w := world{brokers: brokersIn(13, 4)}
	for p := range partitions {
		w.partitions = append(w.partitions, Partition{fmt.Sprint(p / perTopic), []int32{int32(p%6 + 1), int32((p+1)%6 + 1), int32((p+2)%6 + 1)}, 3})
	}
	return w
}

// The cost is counted in allocations and in transfers that are considered: times would depend on the machine.
func TestCostIsAboutLinear(t *testing.T) {
	for _, perTopic := range []int{1, 50, 20000} {
		cost := func(partitions int) (allocations, considered float64) {
			w := grown(partitions, perTopic)
			l := newLayout(w.brokers, w.partitions)
			move := l.replicaTransfer()
			allowed := move.allowed
			move.allowed = func(p, from, to int) bool {
				considered++
				return allowed(p, from, to)
			}
			for l.levelTopics(&l.load, move) {
			}
			return testing.AllocsPerRun(1, func() { Even(w.brokers, w.partitions) }), considered
		}
		smallAllocations, smallConsidered := cost(2000)
		allocations, considered := cost(20000)
		if allocations > 20*smallAllocations || considered > 20*smallConsidered {
			t.Errorf("%d partitions per topic: 10 times the partitions take %.0f times the allocations and %.0f times the steps",
				perTopic, allocations/smallAllocations, considered/smallConsidered)
		}
	}
}

func BenchmarkEven(b *testing.B) {
	for _, partitions := range []int{2000, 20000} {
		for _, perTopic := range []int{1, 50, 20000} {
			b.Run(fmt.Sprintf("partitions=%d/perTopic=%d", partitions, perTopic), func(b *testing.B) {
				w := grown(partitions, perTopic)
				for b.Loop() {
					Even(w.brokers, w.partitions)
				}
			})
		}
	}
}
