// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/window"
)

var buried = processor.DeadLetter("dead").RetryLater(ms)

// failing returns a function whose first calls fail.
func failing(calls int) func(string) (string, error) {
	return func(v string) (string, error) {
		if calls--; calls >= 0 {
			return "", errDown
		}
		return v, nil
	}
}

func TestDeadLettersAfterAWaitHaveTheSourceRecord(t *testing.T) {
	first := failing(1)
	for name, step := range map[string]func(stream) stream{
		"the last try fails": func(s stream) stream { return s.TryMapValues(fails).OnError(buried) },
		"a step behind fails": func(s stream) stream {
			return s.TryMapValues(failing(1)).OnError(processor.Fail().RetryLater(ms)).TryMapValues(fails).OnError(processor.DeadLetter("dead"))
		},
		"a second step retries": func(s stream) stream {
			return s.TryMapValues(failing(1)).OnError(buried).TryMapValues(fails).OnError(buried.StoredIn("more"))
		},
		"a later try panics": func(s stream) stream {
			return s.Process("p", func(*processor.Context[string, string], record) error {
				if _, err := first(""); err != nil {
					return err
				}
				panic(errDown)
			}).OnError(buried.RetryLater(ms, ms, ms, ms))
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := testdriver.New(t, topology(func(s stream) stream {
				return step(s.Filter(func(k, _ string) bool { return k == "a" }).MapValues(strings.ToUpper))
			}))
			pipe(d, "x a1 y")
			equal(t, "dead letters at once", values(d.ReadAll(dead)), "")
			for range 3 {
				d.AdvanceWallClock(ms)
			}
			letters := d.ReadAll(dead)
			equal(t, "dead letters", values(letters), "a1")
			equal(t, "origin", header(letters[0], "__streams.errors.topic")+header(letters[0], "__streams.errors.offset"), "in1")
			says(t, header(letters[0], "__streams.errors.message"), "down")
		})
	}
}

func TestWithoutASourceRecordTheDeadLetterIsTheInputOfTheStep(t *testing.T) {
	d := testdriver.New(t, topology(func(s stream) stream {
		last := s.GroupByKey().Reduce("last", value, ktable.Emit(window.OnCommit))
		return kstream.FromTable(last).MapValues(present).TryMapValues(fails).OnError(buried)
	}))
	pipe(d, "a1 a2")
	d.Commit()
	d.AdvanceWallClock(ms)
	equal(t, "dead letters", values(d.ReadAll(dead)), "a2")
}

func TestFailEndsTheTaskAfterTheLastTry(t *testing.T) {
	r := newRig(t, topology(func(s stream) stream { return s.TryMapValues(failing(2)).OnError(processor.Fail().RetryLater(ms)) }))
	r.start()
	r.process("a1")
	_, err := r.Punctuate(1)
	if e, ok := errors.AsType[*processor.RecordError](err); !ok || e.Topic != "in" || e.Offset != 0 || !errors.Is(err, errDown) {
		t.Fatalf("the last try = %v, want the failure with its record", err)
	}
	r.start()
	_, err = r.Punctuate(1)
	r.must(err)
	equal(t, "results after a restart", r.written, []string{"a1"})
}

func TestEachTryIncludesTheQuickOnes(t *testing.T) {
	d := testdriver.New(t, topology(func(s stream) stream {
		return s.TryMapValues(failing(6)).OnError(processor.Skip().Retry(2, 0).RetryLater(ms))
	}))
	pipe(d, "a1 a2")
	d.AdvanceWallClock(ms)
	equal(t, "results", values(d.ReadAll(out)), "a2")
	equal(t, "dropped", d.Dropped(), map[string]int64{"failed: process": 1})
}

func TestAFailureBehindAProcessIsNotRetried(t *testing.T) {
	d := testdriver.New(t, topology(func(s stream) stream {
		return s.ProcessValues("p", (*processor.Context[string, string]).Forward).OnError(buried).TryMapValues(fails)
	}))
	says(t, d.TryPipe(in, record{}), "down")
}

func TestWaitsOfTwoTasksAddUpInTheDriver(t *testing.T) {
	d := testdriver.New(t, topology(func(s stream) stream {
		return s.TryMapValues(failing(1)).OnError(buried).Repartition("r").TryMapValues(failing(1)).OnError(buried.StoredIn("more"))
	}))
	pipe(d, "a1")
	for _, want := range []string{"", "a1"} {
		d.AdvanceWallClock(ms)
		equal(t, "results", values(d.ReadAll(out)), want)
	}
}

func TestARecordThatCannotWaitMeetsThePolicyAtOnce(t *testing.T) {
	r := newRig(t, topology(func(s stream) stream { return s.TryMapValues(fails).OnError(buried.MaxWaiting(2)) }))
	var told []error
	r.cfg.Report = func(e *task.RecordError) { told = append(told, e) }
	r.cfg.Retrying.MaxRow = func(string) int { return 100 }
	r.start()
	large := strings.Repeat("x", 100)
	equal(t, "dead letters", r.process(large+" a1 a2 a3 b1"), large+" a3 b1")
	says(t, told[0], "the changelog accepts at most 100")
	says(t, told[1], "an earlier record of its key has failed")
	says(t, told[2], "down; RetryLater cannot keep the record: 2 records are already waiting")
}

func TestRetriesLeaveTheWorkerTimeAndABusyKeyCatchesUp(t *testing.T) {
	r := newRig(t, topology(func(s stream) stream { return s.TryMapValues(failing(1)).OnError(buried) }))
	r.cfg.Retrying.Overdue = func(int64) bool { return true }
	r.start()
	r.process("a1 a2 a3")
	_, err := r.Punctuate(1)
	r.must(err)
	equal(t, "results of one turn", r.written, []string{"a1"})
	equal(t, "next turn", r.NextWall(), int64(2))
	equal(t, "results with new records", r.process("b1 a4 a5 a6"), "b1 a2 a3 a4 a5 a6")
	_, err = r.Punctuate(2)
	r.must(err)
	equal(t, "next turn when nothing waits", r.NextWall(), task.Never)
}
