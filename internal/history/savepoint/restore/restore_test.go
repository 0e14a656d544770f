// SPDX-License-Identifier: Apache-2.0

package restore_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/history/savepoint/restore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/rescale"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/internal/testkit/brokerproxy"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/topic"
)

func withoutTopicIDs(t *testing.T) kafkaio.Config {
	link := bundled(t)
	link.Dialer = brokerproxy.Redpanda().Wrap(link.Dialer)
	return link
}

func TestARestoreIsCompletedAfterAStopAtEachStep(t *testing.T) {
	for name, cluster := range map[string]func(*testing.T) kafkaio.Config{"with topic ids": bundled, "without": withoutTopicIDs} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLedger(t, cluster(t))
			l.more = dropsDuplicates
			l.spoil()
			c := l.cluster()
			l.must(c.Kafka.SetTopicConfigs(l.ctx, "ledger-counts-changelog", map[string]string{"segment.ms": "77777777"}))
			seen := map[string]bool{}
			for done := false; !done; {
				ctx, stop := context.WithCancel(l.ctx)
				o := l.options()
				o.Progress = func(step string) {
					if !seen[step] {
						stop()
					}
					seen[step] = true
				}
				_, err := restore.Run(ctx, o)
				if done = ctx.Err() == nil; done {
					l.must(err)
				} else if len(seen) > 2 { // the journal is written
					wantError(t, l.run(false), "a return to a savepoint is not finished")
				}
				stop()
				l.must(l.ctx.Err())
			}
			if len(seen) < 14 {
				t.Errorf("stopped at %d steps only", len(seen))
			}
			if got, err := c.Kafka.TopicConfig(l.ctx, "ledger-counts-changelog", "segment.ms"); got != "77777777" {
				t.Errorf("segment.ms = %q, %v: the operator's setting is lost", got, err)
			}
			l.wantCounts("counts", 100)
			l.check()
			l.wantCounts("ledger-distinct-changelog", 200)
		})
	}
}

func TestADuplicateIsKnownAlthoughItsRepartitionTopicStartsOver(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t))
	l.more = dropsDuplicates
	l.send(100)
	l.must(l.run(false))
	l.take()
	l.restore(l.options())
	l.produce(entry(99))
	l.must(l.run(false))
	l.wantCounts("ledger-distinct-changelog", 100)
}

func TestOffsetsThatAreLostAfterARestoreAreThoseOfTheSavepoint(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t)).spoil()
	l.restore(l.options())
	const input = "ledger-by-account-repartition"
	id, headers := l.logs()[input].ID, 0
	l.each("ledger-counts-changelog", func(r *plan.Raw) {
		if h, ok := taskstore.CommitHeaderIn(r.Headers); ok {
			if headers++; h.Inputs[input].Offset != 0 || h.Inputs[input].TopicID != id {
				t.Errorf("a commit header has %+v, want the start of the new topic", h.Inputs)
			}
		}
	})
	if headers == 0 {
		t.Error("the changelog has no commit header")
	}
	var lost kadm.TopicsSet
	lost.Add(input, 0, 1)
	_, err := l.cluster().Admin.DeleteOffsets(l.ctx, "ledger", lost)
	l.must(err)
	l.check()
}

func TestAnApplicationGoesBackAndForthAndSurvivesAReset(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t)).spoil()
	early := l.options()
	l.restore(early)
	l.check()
	l.dir = t.TempDir()
	l.take()
	l.restore(early)
	l.wantCounts("counts", 100)
	l.must(l.cluster().Drop(l.ctx, "ledger-counts-changelog", "ledger-by-account-repartition", plan.LayoutTopic("ledger")))
	l.restore(l.options())
	l.wantCounts("counts", 200)
	l.send(30)
	l.check()
}

func TestWhatTheAbandonedVersionAddedIsTakenBack(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t))
	l.create("ledger-old-changelog", 1, "compact")
	l.create("shared", 1, "compact")
	l.spoil()
	l.create("added", 1, "compact")
	l.create("log", 1, "delete")
	l.create(plan.LayoutTopic("ledger-eu"), 1, "compact")
	l.create("ledger-eu-counts-changelog", 1, "compact")
	l.more = func(entries *kstream.KStream[string, int64]) {
		entries.GroupByKey().Count("added").To(topic.Of[string, int64]("added"))
		entries.To(topic.Of[string, int64]("log"))
		entries.To(topic.Of[string, int64]("shared"))
	}
	l.send(10)
	l.must(l.run(false))
	report := l.restore(l.options())
	if diff := cmp.Diff([]string{"ledger-added-changelog", ending.Topic("ledger")}, report.Deleted); diff != "" {
		t.Errorf("deleted topics (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]restore.Table{{"added", 0, 10}, {"counts", 10, 1}}, report.Tables); diff != "" {
		t.Errorf("tables (-want +got):\n%s", diff)
	}
	if len(report.Abandoned) != 1 || report.Abandoned[0].Topic != "log" || len(report.Notes) != 1 {
		t.Errorf("abandoned %v with notes %q, want the topic log, and a note on the topic shared", report.Abandoned, report.Notes)
	}
	l.wantCounts("added", 0)
	l.check()
	l.wantCounts("ledger-added-changelog", 110)
}

// compact waits until a topic has at most n records.
func (l *ledger) compact(name string, n int) {
	l.must(l.cluster().Kafka.SetTopicConfigs(l.ctx, name, map[string]string{"max.compaction.lag.ms": "1", "delete.retention.ms": "0", "min.cleanable.dirty.ratio": "0"}))
	for {
		left := 0
		if l.each(name, func(*plan.Raw) { left++ }); left <= n {
			return
		}
		l.must(backoff.Sleep(l.ctx, 20*time.Millisecond))
	}
}

func TestRowsThatCompactionHasRemovedComeBack(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t)).spoil()
	l.produce(&kgo.Record{Topic: "counts", Key: []byte("account1")})
	l.compact("counts", accounts+1)
	l.send(100)
	l.must(l.run(true))
	l.compact("counts", accounts) // neither the row nor its tombstone is left
	l.restore(l.options())
	l.wantCounts("counts", 100)
	if again := l.restore(l.options()).Tables[0]; again.Restored+again.Deleted > 0 {
		t.Errorf("a second restore has written %+v", again)
	}
}

func TestAKeptOutputIsOnlyReported(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t)).spoil()
	_, err := l.cluster().Admin.UpdatePartitions(l.ctx, 3, "counts")
	l.must(err)
	o, before := l.options(), l.logs()["counts"]
	l.rejected(o, "--keep-outputs counts")
	o.KeepOutputs = []string{"count"}
	l.rejected(o, "is not an output")
	o.KeepOutputs = []string{"counts"}
	if r := l.restore(o); len(r.Abandoned) != partitions || !slices.Equal(l.logs()["counts"].Ends, before.Ends) {
		t.Errorf("abandoned %v, or the topic was written", r.Abandoned)
	}
}

func TestAnOutputThatIsReadBackSkipsTheAbandonedRecords(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered=", ordered), func(t *testing.T) {
			t.Parallel()
			l := newLedger(t, bundled(t))
			l.through = "booked"
			if l.create(l.through, partitions, "delete"); ordered {
				l.more = dropsDuplicates
			}
			l.send(100)
			l.must(l.run(false))
			waiting := entry(100)
			waiting.Topic, waiting.Key, l.sent = l.through, []byte("account0"), 101
			l.produce(waiting)
			l.take()
			l.send(100)
			l.must(l.run(true))
			o := l.options()
			if !ordered {
				l.rejected(o, "--sole-writer")
				o.SoleWriter = true
			}
			l.restore(o)
			l.check()
		})
	}
}

func TestASavepointThatDoesNotFitIsRejected(t *testing.T) {
	edit := func(l *ledger, pattern string, change func([]byte) []byte) {
		names, _ := filepath.Glob(filepath.Join(l.dir, "savepoint", "ledger", pattern))
		text, err := os.ReadFile(names[0])
		l.must(err)
		if l.must(os.Remove(names[0])); change != nil {
			l.must(os.WriteFile(names[0], change(text), 0o600))
		}
	}
	recreate := func(l *ledger) {
		l.must(l.cluster().Drop(l.ctx, "entries"))
		l.create("entries", partitions, "delete")
		l.send(200)
	}
	for _, c := range []struct {
		want    string
		cluster func(*testing.T) kafkaio.Config
		change  func(*ledger)
	}{
		{"is missing", bundled, func(l *ledger) { edit(l, "*.sz", nil) }},
		{"the size or the checksum", bundled, func(l *ledger) { edit(l, "*.sz", func(b []byte) []byte { b[len(b)/2]++; return b }) }},
		{"the checksum differs", bundled, func(l *ledger) {
			edit(l, "*.json", func(b []byte) []byte { return bytes.Replace(b, []byte(`"offset": `), []byte(`"offset": 1`), 1) })
		}},
		{"has only store files", bundled, func(l *ledger) {
			edit(l, "*.json", nil)
			l.must(os.MkdirAll(filepath.Join(l.dir, "state", "cluster", "ledger"), 0o700))
		}},
		{`but one of "ledger"`, bundled, func(l *ledger) { l.link.Group = "shop" }},
		{"check --brokers", bundled, func(l *ledger) { l.link = newLedger(l.t, bundled(l.t)).link }},
		{"deleted and created again", bundled, recreate},
		{"deleted and created again", withoutTopicIDs, recreate},
		{"has 3 partitions, and had 2", bundled, func(l *ledger) { l.must(l.cluster().Grow(l.ctx, 3, []string{"entries"}, false)) }},
		{"choose a later savepoint", bundled, func(l *ledger) {
			l.send(50)
			l.must(l.cluster().Kafka.DeleteRecords(l.ctx, map[kafkaio.Partition]int64{{Topic: "entries", Num: 1}: 20}))
		}},
		{"a rescale of application ledger is not finished", bundled, func(l *ledger) { l.create(plan.RescaleTopic("ledger"), 1, "compact") }},
	} {
		t.Run(c.want, func(t *testing.T) {
			t.Parallel()
			l := newLedger(t, c.cluster(t))
			l.send(10)
			l.must(l.run(false))
			l.take()
			c.change(l)
			l.rejected(l.options(), c.want)
		})
	}
}

func TestASecondRestoreEndsTheFirst(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t)).spoil()
	first := l.options()
	first.Progress = func(step string) {
		if step == "deleting the internal topics" {
			l.restore(l.options())
		}
	}
	_, err := restore.Run(l.ctx, first)
	wantError(t, err, "has taken over")
	l.check()
}

func TestASavepointHasWhatCameAndWasCompactedWhileItWasCopied(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t))
	l.send(100)
	l.must(l.run(false))
	_, err := savepoint.Take(l.ctx, l.cluster(), l.dir, savepoint.Options{Progress: func(int64) {}, Pause: func(ctx context.Context, cut func(context.Context) error) error {
		l.send(55)
		l.must(l.run(false))
		l.compact("ledger-counts-changelog", accounts)
		defer l.compact("ledger-counts-changelog", accounts+1)
		defer func() { l.send(45); l.must(l.run(true)) }()
		return cut(ctx)
	}})
	l.must(err)
	l.restore(l.options())
	l.wantCounts("ledger-counts-changelog", 155)
	l.check()
}

func TestASnapshotContinuesThePreviousOneAndKeepsItIfItFails(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t))
	l.send(100)
	l.must(l.run(false))
	first := l.take().Files()
	l.send(100)
	l.must(l.run(false))
	_, err := savepoint.Take(l.ctx, l.cluster(), l.dir, savepoint.Options{Progress: func(int64) {}, Pause: func(context.Context, func(context.Context) error) error {
		return savepoint.ErrNotSteady
	}})
	wantError(t, err, "does not stand still")
	if names, _ := filepath.Glob(filepath.Join(l.dir, "savepoint", "ledger", "*.sz")); len(names) != len(first) {
		t.Errorf("%d files are left of %d", len(names), len(first))
	}
	l.must(os.Truncate(filepath.Join(l.dir, "savepoint", "ledger", first[0].Name), 3))
	second := l.take().Files()
	for n, f := range first {
		if slices.Contains(second, f) != (n > 0) {
			t.Errorf("file %d of %v: want all but the damaged one in %v", n, first, second)
		}
	}
	l.send(100)
	l.must(l.run(true))
	l.restore(l.options())
	l.wantCounts("counts", 200)
	l.check()
}

func TestASavepointIsLoadedIntoAnotherCluster(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t))
	l.send(100)
	l.must(l.run(false))
	saved, other := l.take(), newLedger(t, bundled(t))
	other.send(300)
	ends := other.logs()["entries"].Ends
	l.must(saved.Load(l.ctx, other.cluster(), savepoint.LoadOptions{Offset: func(p kafkaio.Partition, _ int64) int64 { return ends[p.Num] }}))
	other.sent = 100
	other.send(20)
	other.check()
}

func TestTheBacklogOfARescaleIsPartOfASavepoint(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t))
	l.send(100)
	l.must(l.run(false))
	l.send(50)
	_, err := rescale.Run(l.ctx, rescale.Options{Link: l.link, Partitions: 4, Stopped: l.options().Stopped, Progress: func(string) {}})
	l.must(err)
	if l.take().Topic(plan.BacklogTopic("ledger", "entries")) == nil {
		t.Fatal("the savepoint lacks the backlog")
	}
	l.send(50)
	l.must(l.run(true))
	l.restore(l.options())
	l.check()
}

func TestRecordsThatAreTrimmedDuringASnapshotAreLeftOut(t *testing.T) {
	t.Parallel()
	l := newLedger(t, bundled(t))
	l.send(100)
	l.must(l.run(false))
	l.send(100)
	l.must(l.run(false))
	const changelog = "ledger-counts-changelog"
	c, want, got := l.cluster(), 0, 0
	l.must(c.Kafka.SetTopicConfigs(l.ctx, changelog, map[string]string{"cleanup.policy": "compact,delete"}))
	_, err := savepoint.Take(l.ctx, c, l.dir, savepoint.Options{Progress: func(int64) {}, Pause: func(ctx context.Context, cut func(context.Context) error) error {
		l.must(c.Kafka.DeleteRecords(ctx, map[kafkaio.Partition]int64{{Topic: changelog}: 2}))
		return cut(ctx)
	}})
	l.must(err)
	l.each(changelog, func(*plan.Raw) { want++ })
	l.restore(l.options())
	if l.each(changelog, func(*plan.Raw) { got++ }); got != want {
		t.Errorf("the changelog has %d records, and had %d", got, want)
	}
}
