// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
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
	const earlierRows, expiringRows, retimedWindows, sweptAfterAKill = 111, 498, 513, 2588 // rare scenarios
	for _, seed := range append(testkit.Seeds(t, 60), earlierRows, expiringRows, retimedWindows, sweptAfterAKill) {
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
				for range random.IntN(4) {
					site.end = &finishAtEnd
					site.start(topology())
					time.Sleep(time.Duration(random.IntN(700)) * time.Millisecond) // of the bubble
					site.kill()
				}
				if err := site.runTo(finishAtEnd, instances, topology); err != nil {
					t.Fatalf("%v: finish: %v", s.result, err)
				}
				if diff := cmp.Diff(want, sorted(site.results())); diff != "" {
					t.Errorf("%v in %d partitions (-driver +engine):\n%s", s.result, s.partitions, diff)
				}
			})
		})
	}
}

var (
	stopAtEnd   = ending.Goal{Time: ending.Unbounded}
	finishAtEnd = ending.Goal{Time: ending.Unbounded, Finish: true}
)

// of returns a topology that writes the stream that define makes of the orders.
func of(define func(stream) stream) func() *processor.Topology {
	return func() *processor.Topology {
		t := processor.NewTopology("app")
		define(ordersOf(t)).To(results)
		return t
	}
}

var perMinute = of(func(in stream) stream { return minutesOf(in.GroupBy("all", all), 0) })

func (s *site) mustRunTo(goal ending.Goal, topology func() *processor.Topology) {
	s.t.Helper()
	if err := s.runTo(goal, 1, topology); err != nil {
		s.t.Fatalf("%s: %v", goal, err)
	}
}

func (s *site) load(records ...record) {
	for _, r := range records {
		s.write("orders", r)
	}
}

func TestARunStopsAtTheOffsetsOfItsStartAndTheNextContinues(t *testing.T) {
	for _, guarantee := range []engine.Guarantee{engine.ExactlyOnce, engine.AtLeastOnce} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 2, "orders")
			s.guarantee = guarantee
			s.load(into(0, 10, "a"), into(1, 20, "b"), into(0, minute, "c"))
			s.Skip(kafkaio.Partition{Topic: "orders", Num: 1}, 3) // the end is after transaction markers
			var once sync.Once
			s.mustRunTo(stopAtEnd, of(func(in stream) stream {
				more := func(processor.Record[string, string]) {
					once.Do(func() { s.load(into(1, minute+1, "d"), into(0, 2*minute, "e")) })
				}
				return minutesOf(in.Peek(more).GroupBy("all", all), 0)
			}))
			expect(t, s.results(), "k=a&b@20")
			s.mustRunTo(stopAtEnd, perMinute)
			expect(t, s.results(), "k=a&b@20", "k=c&d@60001")
		})
	}
}

func TestARunToATimeEmitsWhatIsDueByThenAndIgnoresAWrongDate(t *testing.T) {
	for name, topology := range map[string]func() *processor.Topology{
		"after a repartition topic": perMinute,
		"in the task of the source": of(func(in stream) stream {
			seconds := in.GroupByKey().Windowed(window.Tumbling(time.Second).Grace(0)).Emit(window.OnClose).Reduce("seconds", pair)
			return textsOf(seconds.Suppress("held", ktable.UntilTimeLimit(time.Second)))
		}),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 1, "orders")
				s.load(at(10, "a", 0), at(wrongBy, "wrong", 0), at(20, "b", 0), at(3*minute, "c", 0), at(5*minute, "d", 0))
				s.mustRunTo(ending.Goal{Time: epoch + 3*minute}, topology)
				expect(t, s.results(), "k=a&b@20")
				if got := s.Committed("app", kafkaio.Partition{Topic: "orders"}); got != 3 {
					t.Errorf("the committed offset is %d, want 3", got)
				}
			})
		})
	}
}

func TestAFinishedApplicationRejectsNewInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 2, "orders")
		s.load(into(0, 10, "a"), into(1, 20, "b"))
		s.mustRunTo(finishAtEnd, perMinute)
		s.mustRunTo(finishAtEnd, perMinute) // as after a crash just before the exit
		expect(t, s.results(), "k=a&b@20")

		s.load(into(0, minute, "c"))
		for _, goal := range []ending.Goal{finishAtEnd, stopAtEnd} {
			if err := s.runTo(goal, 1, perMinute); !errors.Is(err, ending.ErrFinished) {
				t.Errorf("%s: %v, want ErrFinished", goal, err)
			}
		}
		s.end = nil
		s.start(perMinute())
		expect(t, s.results(), "k=a&b@20")
		if err := s.apps[0].Close(t.Context()); !errors.Is(err, ending.ErrFinished) {
			t.Errorf("a start without an end: %v, want ErrFinished", err)
		}
		s.apps = nil
	})
}

func TestAnInstanceThatStartsLaterMovesTheEndOfAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 2, "orders")
		s.load(into(0, 10, "a"), into(1, 20, "b"))
		s.end = &finishAtEnd
		s.start(perMinute())
		s.apps[0].Pause()
		time.Sleep(time.Second) // of the bubble
		s.load(into(0, 30, "c"), into(1, 40, "d"))
		s.start(perMinute())
		time.Sleep(time.Second)
		s.apps[0].Resume()
		if err := s.runTo(finishAtEnd, 0, nil); err != nil {
			t.Fatal(err)
		}
		expect(t, s.results(), "k=a&b&c&d@40")
	})
}

func TestInstancesWithDifferentEndsDoNotRunTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 2, "orders")
		s.load(into(0, 10, "a"))
		s.end = &finishAtEnd
		s.start(perMinute())
		s.apps[0].Pause()
		time.Sleep(time.Second) // of the bubble
		if err := s.runTo(stopAtEnd, 1, perMinute); err == nil || !strings.Contains(err.Error(), "the same end") {
			t.Errorf("the first instance ends with %v, want an error about the ends", err)
		}
		if err := s.runTo(stopAtEnd, 0, nil); err != nil {
			t.Errorf("the second instance: %v", err)
		}
		expect(t, s.results())
	})
}

// buffering holds records until a punctuation, which the function schedule starts.
func buffering(in stream, schedule func(*processor.Context[string, string], func(int64) error)) stream {
	return in.ProcessWith("buffer", func(pc *processor.Context[string, string]) (func(processor.Record[string, string]) error, error) {
		var held []processor.Record[string, string]
		schedule(pc, func(int64) (err error) {
			for ; len(held) > 0 && err == nil; held = held[1:] {
				err = pc.Forward(held[0])
			}
			return err
		})
		return func(r processor.Record[string, string]) error { held = append(held, r); return nil }, nil
	})
}

func TestFinishingEmitsWhatWaitsForAClock(t *testing.T) {
	for name, waiting := range map[string]func(stream) stream{
		"a stream-time punctuation": func(in stream) stream {
			return buffering(in, func(pc *processor.Context[string, string], fn func(int64) error) { pc.EveryStreamTime(time.Hour, fn) })
		},
		"a wall-clock punctuation": func(in stream) stream {
			return buffering(in, func(pc *processor.Context[string, string], fn func(int64) error) { pc.EveryWallTime(time.Hour, fn) })
		},
		"RetryLater": func(in stream) stream {
			failed := false
			return in.TryMapValues(func(text string) (string, error) {
				if text == "b" && !failed {
					failed = true
					return "", errors.New("not yet")
				}
				return text, nil
			}).OnError(processor.Skip().RetryLater(time.Minute))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 1, "orders")
				s.load(at(10, "a", 0), at(20, "b", 0))
				s.mustRunTo(finishAtEnd, of(func(in stream) stream { return minutesOf(waiting(in).GroupBy("all", all), 0) }))
				expect(t, s.results(), "k=a&b@20")
			})
		})
	}
}

func TestFinishingEmitsEveryRowOfALargeStateOnceThroughKills(t *testing.T) {
	const keys = 5000 // several chunks
	suppress := func(in stream) stream {
		return changesOf(in.ToTable("rows").Suppress("held", ktable.UntilTimeLimit(time.Hour)))
	}
	for name, held := range map[string]func(stream) stream{
		"Suppress":  suppress,
		"a timer":   func(in stream) stream { return suppress(in.Repartition("again")) },
		"EmitEvery": func(in stream) stream { return changesOf(in.ToTable("rows").EmitEvery("unsent", 1000*time.Hour)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 1, "orders")
				s.end, s.memory = &finishAtEnd, 8<<20
				for i := range keys {
					s.load(record{key: strconv.Itoa(i), text: strconv.Itoa(i), at: epoch, timestamp: epoch})
				}
				topology := of(func(in stream) stream {
					return held(in).Peek(func(processor.Record[string, string]) { time.Sleep(time.Millisecond) }) // of the bubble
				})
				for range 2 {
					s.start(topology())
					time.Sleep(2500 * time.Millisecond)
					s.kill()
				}
				if n := len(s.results()); n == 0 || n >= keys {
					t.Errorf("%d results were committed before the kills, want a part of %d", n, keys)
				}
				s.mustRunTo(finishAtEnd, topology)
				if got := sorted(s.results()); len(got) != keys || len(slices.Compact(got)) != keys {
					t.Errorf("%d results, want each of %d once", len(s.results()), keys)
				}
			})
		})
	}
}

func TestWindowsThatEndAfterThePresentFinishInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, now := newSite(t, 2, "orders"), time.Now().UnixMilli()-epoch // midnight
		s.load(into(0, now+1, "a"), into(1, now+3*minute, "b"))
		per := func(in stream, name string, size time.Duration) stream {
			return textsOf(in.Repartition(name).GroupByKey().Windowed(window.Tumbling(size).Grace(0)).Emit(window.OnClose).Reduce(name, pair))
		}
		s.mustRunTo(finishAtEnd, of(func(in stream) stream {
			return per(per(in, "days", 24*time.Hour).Merge(per(in, "hours", time.Hour).MapValues(strings.ToUpper)), "both", time.Minute)
		}))
		expect(t, s.results(), fmt.Sprint("k=A&a@", now+1), fmt.Sprint("k=B&b@", now+3*minute))
	})
}

func TestTheLastResultsOfASlowTaskKeepTheirPlace(t *testing.T) {
	const records = 1200 // the slow task commits in between
	var byTime []record
	for i := range int64(records) {
		byTime = append(byTime, into(int32(i%2), 1000*i, fmt.Sprint(i%2, "/", i)))
	}
	byPartition := slices.SortedStableFunc(slices.Values(byTime), func(a, b record) int { return int(a.partition - b.partition) })
	seconds := func(in stream) *ktable.KTable[window.Key[string], string] {
		return in.GroupByKey().Windowed(window.Tumbling(time.Second).Grace(time.Hour)).Emit(window.OnClose).Reduce("seconds", pair)
	}
	slowInPartition0 := func(r processor.Record[string, string]) {
		if strings.HasPrefix(r.Value, "0/") {
			time.Sleep(5 * time.Millisecond) // of the bubble
		}
	}
	for name, tt := range map[string]struct {
		held func(stream) stream
		want []record
	}{
		"timers": {func(in stream) stream {
			return textsOf(seconds(in).Suppress("held", ktable.UntilTimeLimit(time.Second)))
		}, byTime},
		"other operators": {func(in stream) stream { return textsOf(seconds(in)) }, byPartition},
	} {
		for reader := range int32(2) { // one of them has another worker than the slow task
			t.Run(fmt.Sprint(name, ", read in partition ", reader), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newSite(t, 2, "orders")
					s.load(byTime...)
					s.mustRunTo(finishAtEnd, of(func(in stream) stream {
						grouped := tt.held(in).Peek(slowInPartition0).GroupBy("all", func(_, _ string) string { return into(reader, 0, "").key })
						return changesOf(grouped.Reduce("latest", func(_, text string) string { return text }))
					}))
					if got := s.results(); !slices.EqualFunc(got, tt.want, func(e event, r record) bool { return e.text == r.text }) {
						t.Errorf("the results are out of order: %v", got)
					}
				})
			})
		}
	}
}

func TestAnInstanceThatStaysAfterTheEndJoinsTheNextRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 2, "orders")
		s.load(into(0, 10, "a"), into(1, 20, "b"))
		s.end = &stopAtEnd
		s.start(perMinute())
		first := s.apps[0]
		if err := first.AwaitEnd(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.load(into(0, 30, "c"), into(1, minute, "d"))
		expect(t, s.results())
		s.apps = nil
		s.mustRunTo(stopAtEnd, perMinute)
		s.apps = append(s.apps, first)
		expect(t, s.results(), "k=a&b&c@30")
	})
}
