// SPDX-License-Identifier: Apache-2.0

package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// TestDealingSettlesEvenlyAndMovesLittle adds and removes workers and connectors at random.
func TestDealingSettlesEvenlyAndMovesLittle(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 200) {
		random := rand.New(rand.NewPCG(seed, 0))
		holds, sizes := map[string][]Task{"w0": nil}, map[string]int{}
		for range 20 {
			worker, connector := fmt.Sprint("w", 1+random.IntN(4)), fmt.Sprint("c", random.IntN(5))
			onlyAdds := false
			switch random.IntN(3) {
			case 0:
				holds[worker] = slices.Clone(holds[worker])
			case 1:
				delete(holds, worker)
			default:
				size := random.IntN(7)
				onlyAdds, sizes[connector] = size >= sizes[connector], size
			}
			var tasks []Task
			for _, c := range slices.Sorted(maps.Keys(sizes)) {
				for i := range sizes[c] {
					tasks = append(tasks, Task{c, i})
				}
			}
			if moved := settle(t, holds, tasks); onlyAdds && moved > 0 {
				t.Fatalf("seed %d: new tasks have moved %d others", seed, moved)
			}
			var all []Task
			for w, has := range holds {
				if all = append(all, has...); len(has) < len(tasks)/len(holds) || len(has) > len(tasks)/len(holds)+1 {
					t.Fatalf("seed %d: %s has %d of %d tasks, among %d workers", seed, w, len(has), len(tasks), len(holds))
				}
			}
			if slices.SortFunc(all, Task.Compare); !slices.Equal(all, tasks) {
				t.Fatalf("seed %d: %v run, want %v", seed, all, tasks)
			}
		}
	}
}

// settle deals twice, and returns how many tasks were taken from their holders. No task may be dealt while another holds it.
func settle(t *testing.T, holds map[string][]Task, tasks []Task) (moved int) {
	for range 2 {
		claims := map[string]Claim{}
		for w, has := range holds {
			claims[w] = Claim{tasks, has}
		}
		dealt := assign(claims)
		for w, claim := range claims {
			for _, task := range claim.Holds {
				if slices.Contains(tasks, task) && !slices.Contains(dealt[w], task) {
					moved++
				}
				for other, gets := range dealt {
					if other != w && slices.Contains(gets, task) {
						t.Fatalf("%s gets %v while %s holds it", other, task, w)
					}
				}
			}
			holds[w] = dealt[w]
		}
	}
	return moved
}

func TestATaskGoesOnlyToAWorkerThatOffersIt(t *testing.T) {
	a, b := []Task{{"a", 0}, {"a", 1}, {"a", 2}}, []Task{{"b", 0}}
	if dealt := assign(map[string]Claim{"old": {Offers: a}, "new": {Offers: b}, "idle": {}}); !slices.Equal(dealt["old"], a) || !slices.Equal(dealt["new"], b) {
		t.Errorf("deal = %v", dealt)
	}
}
