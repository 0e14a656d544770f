// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

const minute = 60_000

// into returns a record of a key that lies in one of two partitions.
func into(partition int32, ms int64, text string) record {
	r := at(ms, text, 0)
	for i := 0; partitionOf(r.key, 2) != partition; i++ {
		r.key = fmt.Sprint("k", i)
	}
	r.partition = partition
	return r
}

// feed writes records one by one. The application is idle after each.
func (s *site) feed(topic string, records ...record) {
	for _, r := range records {
		s.write(topic, r)
		time.Sleep(5 * time.Second) // of the bubble
	}
}

func minutesOf(grouped *kstream.Grouped[string, string], grace time.Duration) stream {
	return textsOf(grouped.Windowed(window.Tumbling(time.Minute).Grace(grace)).Emit(window.OnClose).Reduce("minutes", pair))
}

func ordersOf(t *processor.Topology) stream { return kstream.From(t, orders).MapValues(value.text) }

func all(_, _ string) string { return "all" }

func TestResultsThatWaitInAQuietPartitionAreNotLate(t *testing.T) {
	for name, waiting := range waitingSteps {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 2, "orders", "prices")
				for range 2 {
					top := processor.NewTopology("app")
					minutesOf(waiting(top, ordersOf(top)).GroupBy("all", all), 0).To(results)
					s.start(top)
				}
				s.feed("orders", into(1, 90, "a"), into(0, 2*minute, "a"), into(0, 2*minute+1000, "a"))
				expect(t, s.results(), "k=a@90")
			})
		})
	}
}

func TestWindowsBehindOtherStepsAreNotLateInAQuietPartition(t *testing.T) {
	for name, step := range map[string]func(stream) stream{
		"Process": func(in stream) stream { return shifted(in, "own", 0) },
		"RetryLater": func(in stream) stream {
			return shifted(in, "own", 0).OnError(processor.Skip().RetryLater(time.Second))
		},
		"a slow step": concurrently,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, top := newSite(t, 2, "orders"), processor.NewTopology("app")
				seconds := textsOf(step(ordersOf(top)).GroupByKey().Windowed(window.Tumbling(time.Second)).Emit(window.OnClose).Reduce("seconds", pair))
				minutesOf(seconds.GroupBy("all", all), 0).To(results)
				s.start(top)
				s.feed("orders", into(1, 90, "a"), into(0, 100, "b"), into(0, 2*minute, "c"), into(0, 4*minute, "d"), into(1, 4*minute, "e"))
				expect(t, s.results(), "k=b&a@100", "k=c@120000")
			})
		})
	}
}

func TestARowThatExpiresInAQuietPartitionIsNotLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 2, "orders"), processor.NewTopology("app")
		changes := changesOf(ordersOf(top).ToTable("rows", ktable.Expire(time.Second)))
		minutesOf(changes.MapValues(func(text string) string { return "<" + text + ">" }).GroupBy("all", all), 0).To(results)
		s.start(top)
		s.feed("orders", into(1, 90, "a"), into(0, minute, "b"), into(1, minute+500, "c"))
		expect(t, s.results(), "k=<a>&<>@1090")
	})
}

func TestWindowsGoByTheTimestampsThatAProcessSets(t *testing.T) {
	const hour = 60 * minute
	for _, by := range []int64{-hour, hour} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 2, "orders")
			start := func() {
				top := processor.NewTopology("app")
				minutesOf(shifted(ordersOf(top), "own", by).GroupBy("all", all), 0).To(results)
				s.start(top)
			}
			start()
			s.feed("orders", into(0, 10, "a"), into(1, 20, "b"))
			s.stop()
			start()
			s.feed("orders", into(0, 30, "c"))
			expect(t, s.results())
			s.feed("orders", into(1, minute, "d"))
			expect(t, s.results(), fmt.Sprint("k=a&b&c@", by+30))
		})
	}
}

func TestWindowsCloseInAPartitionThatGetsNoRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 2, "orders"), processor.NewTopology("app")
		minutesOf(ordersOf(top).GroupBy("by-text", func(_, text string) string { return text }), time.Second).To(results)
		s.start(top)
		first, second := into(0, 0, "").key, into(1, 0, "").key
		s.feed("orders", into(0, 10, first), into(0, minute+999, second))
		expect(t, s.results())
		s.feed("orders", into(0, minute+1000, second))
		expect(t, s.results(), "k="+first+"@10")
	})
}

func TestNoOtherPartitionClosesWindowsThatPassNoRepartitionTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 2, "orders"), processor.NewTopology("app")
		minutesOf(ordersOf(top).GroupByKey(), 0).To(results)
		s.start(top)
		s.feed("orders", into(0, 10, "a"), into(1, 3*minute, "x"), into(0, 20, "b"), into(0, minute, "c"))
		expect(t, s.results(), "k=a&b@20")
	})
}

func TestARowOfTodayClosesNoWindowOfAnOldStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 2, "orders", "prices"), processor.NewTopology("app")
		rows := ktable.From(top, "prices", prices.Time(value.time))
		joined := ordersOf(top).Repartition("again").LeftJoinTable(rows, func(text string, _ opt.V[value]) string { return text })
		minutesOf(joined.GroupByKey(), 0).To(results)
		s.start(top)
		s.feed("orders", into(0, 10, "a"))
		s.feed("prices", into(0, loadedAt-epoch, "3"))
		s.feed("orders", into(0, 20, "b"), into(0, minute, "c"))
		expect(t, s.results(), "k=a&b@20")
	})
}

func TestARecordThatIsTriedAgainAfterARowOfTodayClosesNoWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top, failed := newSite(t, 2, "orders", "prices"), processor.NewTopology("app"), false
		rows := ktable.From(top, "prices", prices.Time(value.time))
		joined := ordersOf(top).LeftJoinTable(rows, func(text string, _ opt.V[value]) string { return text })
		tried := joined.ProcessValues("own", func(pc *processor.Context[string, string], r processor.Record[string, string]) error {
			if r.Value == "b" && !failed {
				failed = true
				return errors.New("not yet")
			}
			return pc.Forward(r)
		}).OnError(processor.Skip().RetryLater(8 * time.Second))
		minutesOf(tried.GroupBy("all", all), time.Second).To(results)
		s.start(top)
		s.feed("orders", into(0, 10, "a"), into(0, 20, "b"))
		s.feed("prices", into(0, loadedAt-epoch, "3"))
		s.feed("orders", into(0, 30, "c"), into(0, 2*minute, "d"))
		expect(t, s.results(), "k=a&b&c@30")
	})
}

// Each task holds a record back until it hears of the next one of the other.
func TestTasksThatWaitForEachOthersTimeGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 2, "orders", "prices"), processor.NewTopology("app")
		held := func(name string, in stream) stream {
			return changesOf(in.ToTable(name).Suppress(name+"-held", ktable.UntilTimeLimit(time.Second)))
		}
		both := held("left", ordersOf(top)).Merge(held("right", kstream.From(top, prices).MapValues(value.text)))
		minutesOf(both.GroupBy("all", all), 0).To(results)
		s.write("orders", into(0, 10, "a"))
		s.write("prices", into(1, 20, "b"))
		s.write("orders", into(1, 2*minute, "c"))
		s.write("prices", into(0, 2*minute, "d"))
		s.start(top)
		expect(t, s.results(), "k=a&b@20")
	})
}

func TestOneRecordDatedAheadMakesNoOtherLate(t *testing.T) {
	byTimestamp := topic.JSON[string, value]("orders")
	for name, tt := range map[string]struct {
		in      topic.Topic[string, value]
		regroup bool
	}{"timestamp": {byTimestamp, false}, "field": {orders, false}, "before a repartition topic": {orders, true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, now := newSite(t, 1, "orders"), time.Now().UnixMilli()-epoch
				start := func() {
					top := processor.NewTopology("app")
					in := kstream.From(top, tt.in).ProcessValues("own", func(pc *processor.Context[string, string], r processor.Record[string, value]) error {
						return pc.Forward(processor.Record[string, string]{Value: r.Value.Text, Timestamp: r.Timestamp})
					})
					if tt.regroup {
						in = in.Repartition("again")
					}
					minutesOf(in.GroupByKey(), 0).To(results)
					s.start(top)
				}
				start()
				s.feed("orders", at(now, "a", 0), at(now+50*minute, "ahead", 0))
				s.stop()
				start()
				s.feed("orders", at(now+1, "b", 0), at(now+minute, "c", 0))
				time.Sleep(time.Hour) // of the bubble
				s.feed("orders", at(now+51*minute, "d", 0))
				expect(t, s.results(), fmt.Sprint("k=a&b@", now+1), fmt.Sprint("k=c@", now+minute), fmt.Sprint("k=ahead@", now+50*minute))
			})
		})
	}
}

func TestATopicThatIsDatedAheadMovesTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top, later := newSite(t, 1, "orders"), processor.NewTopology("app"), time.Now().AddDate(1, 0, 0).Truncate(time.Hour).UnixMilli()-epoch
		minutesOf(ordersOf(top).GroupBy("all", all), 0).To(results)
		s.start(top)
		s.feed("orders", at(later, "a", 0), at(later+1, "b", 0), at(later+minute, "c", 0))
		expect(t, s.results(), fmt.Sprint("k=a&b@", later+1))
	})
}

func TestRecordsWithAWrongClockThatAreFilteredOutCloseNoWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top, later := newSite(t, 1, "orders"), processor.NewTopology("app"), time.Now().AddDate(1, 0, 0).UnixMilli()-epoch
		minutesOf(ordersOf(top).Filter(func(_, text string) bool { return text != "wrong" }).GroupBy("all", all), 0).To(results)
		s.start(top)
		s.feed("orders", at(10, "a", 0), at(later, "wrong", 0), at(later, "wrong", 0), at(20, "b", 0), at(minute, "c", 0))
		expect(t, s.results(), "k=a&b@20")
	})
}

func TestAPatternTakesItsLastEventsInAPause(t *testing.T) {
	is := func(want string) func(string) bool { return func(text string) bool { return text == want } }
	ab := cep.Begin("a", is("a")).Next("b", is("b")).Within(time.Minute)
	for _, regroup := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, top := newSite(t, 2, "orders"), processor.NewTopology("app")
			in := ordersOf(top)
			if regroup {
				in = in.Repartition("again")
			}
			cep.Detect(in.GroupByKey(), "ab", ab, func(cep.Match[string]) string { return "match" }).To(results)
			s.start(top)
			s.write("orders", into(0, 1001, "b"))
			time.Sleep(time.Second) // of the bubble
			s.write("orders", into(0, 999, "a"))
			expect(t, s.results(), into(0, 0, "").key+"=match@1001")
		})
	}
}

func TestAWindowThatWasSentStaysClosedUnderALongerGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, "orders")
		start := func(grace time.Duration) {
			top := processor.NewTopology("app")
			minutes := ordersOf(top).GroupByKey().Windowed(window.Tumbling(time.Minute).Grace(grace)).Late(func(late stream) { late.To(results) })
			textsOf(minutes.Emit(window.OnClose).Reduce("minutes", pair)).To(results)
			s.start(top)
		}
		start(0)
		s.feed("orders", at(10, "a", 0), at(minute, "b", 0))
		s.stop()
		start(2 * time.Second)
		s.feed("orders", at(20, "late", 0))
		expect(t, s.results(), "k=a@10", "k=late@20")
	})
}

func TestEarlierRowsLeaveTheirStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 1, "orders", "prices"), processor.NewTopology("app")
		rows := ktable.From(top, "prices", prices.Time(value.time)).MapValues(value.text)
		ordersOf(top).LeftJoinTable(rows, orNone).Repartition("again").LeftJoinTable(rows, orNone).To(results)
		for i := range int64(5000) {
			s.write("prices", record{key: fmt.Sprint("other-", i), text: "x", at: epoch})
		}
		s.write("prices", at(10, "3", 0))
		s.write("orders", at(20, "a", 0))
		s.write("prices", at(30, "4", 0))
		s.start(top)
		expect(t, s.results(), "k=a&3&3@20")
		stored, written := map[string]bool{}, s.Records(kafkaio.Partition{Topic: "app-prices-earlier-rows-changelog"})
		for _, r := range written {
			if stored[string(r.Key)] = true; r.Value == nil {
				delete(stored, string(r.Key))
			}
		}
		if len(written) == 0 || len(stored) > 0 {
			t.Errorf("%d of %d rows are left", len(stored), len(written))
		}
	})
}

func TestOtherProducersOfAnOutputAreMergedByTheirTimestamps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top, between := newSite(t, 1, "orders", "between"), processor.NewTopology("app"), topic.JSON[string, value]("between")
		kstream.From(top, orders).To(between)
		minutesOf(kstream.From(top, between).MapValues(value.text).GroupByKey(), 0).To(results)
		s.write("between", at(20, "b", 0))
		s.write("between", at(minute, "d", 0))
		s.write("orders", at(10, "a", 0))
		s.write("orders", at(30, "c", 0))
		s.start(top)
		expect(t, s.results(), "k=a&b&c@30")
	})
}

func TestTheWatermarkOfAStepIsBehindTheDelaysBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 1, "orders"), processor.NewTopology("app")
		minutesOf(ordersOf(top).GroupByKey(), time.Second).GroupBy("all", all).Windowed(window.Tumbling(time.Hour)).Count("hours")
		s.start(top)
		s.feed("orders", at(10, "a", 0), at(3*minute, "b", 0))
		var got []int64
		for _, task := range s.apps[0].Progress().Tasks {
			for _, at := range task.Watermarks {
				got = append(got, at-epoch)
			}
		}
		if slices.Sort(got); !slices.Equal(got, []int64{0, 3 * minute}) {
			t.Errorf("the watermarks are %v, want the start of the first minute and the last record's time", got)
		}
	})
}

// A record that follows a long pause waits to see the next one, which is the marker of its transaction.
func TestARecordAfterAPauseDoesNotWaitForAMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top := newSite(t, 1, "orders"), processor.NewTopology("app")
		changesOf(ordersOf(top).GroupBy("all", all).Reduce("texts", pair)).To(results)
		s.start(top)
		for _, r := range []record{at(10, "a", 0), at(60*minute, "b", 0)} {
			s.write("orders", r)
			s.Skip(kafkaio.Partition{Topic: "orders"}, 1)
			time.Sleep(5 * time.Second) // of the bubble
		}
		if expect(t, s.results(), "all=a@10", fmt.Sprint("all=a&b@", 60*minute)); s.apps[0].Progress().Lag() != 0 {
			t.Errorf("the lag is %d", s.apps[0].Progress().Lag())
		}
	})
}

func TestAResultOfARecordDatedAheadGetsATimestampThatBrokersTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, top, now := newSite(t, 1, "orders"), processor.NewTopology("app"), time.Now().UnixMilli()-epoch
		changesOf(ordersOf(top).GroupByKey().Reduce("texts", pair)).To(results)
		s.write("orders", at(now+365*24*60*minute, "ahead", 0))
		s.write("orders", at(now, "a", 0))
		s.start(top)
		got := s.results()
		if len(got) != 2 || got[1].text != "ahead&a" || max(got[0].at, got[1].at) > time.Now().UnixMilli() {
			t.Errorf("the results are %v, want two that are not ahead of the clock", got)
		}
	})
}
