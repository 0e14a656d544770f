// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/processor"
)

// runTo starts instances one after the other, and closes each as soon as it has seen the end.
func (s *site) runTo(goal ending.Goal, instances int, topology func() *processor.Topology) error {
	s.end = &goal
	for range instances {
		s.start(topology())
		time.Sleep(70 * time.Millisecond) // of the bubble
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Minute)
	defer cancel()
	for ; len(s.apps) > 0; s.apps = s.apps[1:] {
		if err := errors.Join(s.apps[0].AwaitEnd(ctx), s.apps[0].Close(ctx)); err != nil {
			s.apps = s.apps[1:]
			return err
		}
	}
	return nil
}

func TestARunThatStopsIsKilledAndFinishesGivesTheResultsOfTheDriver(t *testing.T) {
	for _, seed := range testkit.Seeds(t, 150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, random := newScenario(seed, false, 4*grace), rand.New(rand.NewPCG(seed, 2))
			d := s.loaded(t)
			d.Finish()
			want := sorted(resultsOf(d))
			synctest.Test(t, func(t *testing.T) {
				site, instances := s.loadedSite(t), 1+random.IntN(3)
				topology := func() *processor.Topology { return s.topology(func() {}) }
				if random.IntN(2) == 0 {
					if err := site.runTo(ending.Goal{Time: epoch + random.Int64N(300)}, instances, topology); err != nil {
						t.Fatalf("%v: stop: %v", s.result, err)
					}
				}
				finish := ending.Goal{Time: ending.Unbounded, Finish: true}
				for range random.IntN(4) {
					site.end = &finish
					site.start(topology())
					time.Sleep(time.Duration(random.IntN(700)) * time.Millisecond) // of the bubble
					site.kill()
				}
				if err := site.runTo(finish, instances, topology); err != nil {
					t.Fatalf("%v: finish: %v", s.result, err)
				}
				if diff := cmp.Diff(want, sorted(site.results())); diff != "" {
					t.Errorf("%v in %d partitions (-driver +engine):\n%s", s.result, s.partitions, diff)
				}
			})
		})
	}
}
