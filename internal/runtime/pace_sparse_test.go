// SPDX-License-Identifier: Apache-2.0

package runtime_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime"
	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/internal/runtime/link/linktest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

// All sleeps in this file are on the clock of the bubble.

const sparseRecords = 8000

// A sparse backlog has a record per second, in six partitions. Its broker takes 20 ms for each acknowledgement.
type sparse struct {
	c    *linktest.Cluster
	acks atomic.Int64
	log  logBuffer
}

func (s *sparse) add(began time.Time) {
	for i := range int64(sparseRecords) {
		s.c.Append("in", int32(i%6), plan.Raw{Key: fmt.Append(nil, i%6), Value: []byte("v"), Timestamp: began.UnixMilli() + i*1000})
	}
}

// start has three workers take the backlog through steps, and then through a repartition topic to windows.
func (s *sparse) start(t *testing.T, steps func(texts) texts) *runtime.App {
	s.c = cluster(6)
	s.add(time.Now().Add(-72 * time.Hour))
	s.c.Fault(func(step string, _ link.Partition) error {
		if step == "ack" {
			s.acks.Add(1)
			time.Sleep(20 * time.Millisecond)
		}
		return nil
	})
	return app(t, s.c, defined(t, func(top *processor.Topology) {
		steps(kstream.From(top, plain("in"), anyPartition)).GroupBy("by", func(_, _ string) string { return "all" }).
			Windowed(window.Tumbling(time.Second).Grace(10 * time.Second)).Count("seconds")
	}), s.log.into, func(cfg *runtime.Config) { cfg.Workers, cfg.CommitInterval = 3, time.Second })
}

func (s *sparse) expect(t *testing.T, a *runtime.App, backlogs int64) {
	t.Helper()
	p := a.Progress()
	if want := 2 * sparseRecords * backlogs; p.Records != want || p.Restarts != 0 {
		t.Errorf("%d records are processed with %d restarts, want %d", p.Records, p.Restarts, want)
	}
	for _, at := range p.Tasks {
		if len(at.Dropped) > 0 {
			t.Errorf("task %s has dropped %v", at.ID, at.Dropped)
		}
	}
}

func TestASparseBacklogIsWorkedOffByOneWorker(t *testing.T) {
	for name, steps := range map[string]func(texts) texts{
		"without state": func(in texts) texts { return in },
		"with a store":  func(in texts) texts { in.GroupByKey().Count("counts"); return in },
		"with calls": func(in texts) texts {
			return in.MapValuesAsync(4, func(_ context.Context, _, v string) (string, error) { return v, nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var s sparse
				a := s.start(t, steps)
				for backlogs := int64(1); backlogs <= 2; backlogs++ {
					time.Sleep(time.Minute)
					s.expect(t, a, backlogs)
					const strides = sparseRecords / 5
					if acks := s.acks.Swap(0); acks > strides/2 {
						t.Errorf("%d round trips for %d strides", acks, strides)
					}
					came, went := s.log.count("move to one worker"), s.log.count("go back to their workers")
					if moves := a.Progress().Moves; moves == 0 || moves%2 != 0 || int64(came) != backlogs || went != came {
						t.Errorf("tasks have gathered %d times and gone back %d times, in %d moves", came, went, moves)
					}
					a.Pause() // tasks keep step after it too
					s.add(time.Now().Add(-48 * time.Hour))
					time.Sleep(time.Second)
					a.Resume()
				}
			})
		})
	}
}

func TestTasksWithSlowStepsStayWithTheirWorkers(t *testing.T) {
	for name, slow := range map[string]func(key string) bool{
		"all are slow":            func(string) bool { return true },
		"the others wait for one": func(key string) bool { return key == "0" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var s sparse
				a := s.start(t, func(in texts) texts {
					return in.Peek(func(r processor.Record[string, string]) {
						if slow(r.Key) {
							time.Sleep(100 * time.Millisecond)
						}
					})
				})
				time.Sleep(15 * time.Minute)
				if s.expect(t, a, 1); a.Progress().Moves != 0 {
					t.Errorf("%d moves", a.Progress().Moves)
				}
			})
		})
	}
}

func TestTasksGoBackWhenTheirBacklogBecomesWorkForSeveral(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sparse
		var seen atomic.Int64
		a := s.start(t, func(in texts) texts {
			return in.Peek(func(processor.Record[string, string]) {
				if seen.Add(1) > sparseRecords/2 {
					time.Sleep(20 * time.Millisecond)
				}
			})
		})
		for seen.Load() < sparseRecords*3/4 {
			time.Sleep(time.Second)
		}
		if came, went := s.log.count("move to one worker"), s.log.count("go back to their workers"); came != 1 || went != 1 {
			t.Errorf("tasks have gathered %d times and gone back %d times", came, went)
		}
		time.Sleep(5 * time.Minute)
		s.expect(t, a, 1)
	})
}

func TestAPauseDoesNotSendGatheredTasksBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sparse
		a := s.start(t, func(in texts) texts {
			return in.Peek(func(processor.Record[string, string]) { time.Sleep(time.Millisecond) })
		})
		for a.Progress().Moves == 0 {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(time.Second)
		a.Pause()
		time.Sleep(time.Minute)
		if n := a.Progress().Records; n > sparseRecords {
			t.Fatalf("%d records are processed before the pause", n)
		}
		a.Resume()
		time.Sleep(time.Minute)
		if s.expect(t, a, 1); s.log.count("move to one worker") != 1 {
			t.Errorf("tasks have gathered %d times, want once", s.log.count("move to one worker"))
		}
	})
}
