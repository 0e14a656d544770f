// SPDX-License-Identifier: Apache-2.0

package topodiff_test

import (
	"errors"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// Strings read any bytes, and these upgrades show how often they were applied.
var (
	v1 = serde.String
	v2 = v1.Then(func(s string) string { return "(" + s + ")" })
	v3 = v2.Then(func(s string) string { return "[" + s + "]" })
)

// everything has a store of each kind.
func everything(values serde.Serde[string]) program {
	return func(t *processor.Topology) {
		s := kstream.From(t, in.Values(values))
		sums := s.GroupByKey().Reduce("sums", tally)
		sums.To(shown[string, string]("sum "))
		sums.Suppress("held", ktable.UntilTimeLimit(time.Hour)).To(shown[string, string]("held "))
		s.GroupByKey().Windowed(window.Tumbling(time.Hour)).Reduce("hours", tally).To(shown[window.Key[string], string]("window "))
		s.GroupByKey().Sessions(window.Session(time.Hour)).Reduce("visits", tally).To(shown[window.SessionKey[string], string]("session "))
		others := kstream.From(t, other.Values(values))
		s.LeftJoin("pairs", others, window.Within(time.Hour), func(l string, r opt.V[string]) string { return "join " + l + r.Value }).To(out)
		versions := s.ToTable("versions", ktable.Versioned(time.Hour))
		others.JoinTable(versions, func(_, row string) string { return "then " + row }).To(out)
		s.ToChosen(func(processor.Record[string, string]) string { return "plain" })
	}
}

func TestAllKindsOfStoresAreUpgradedTwice(t *testing.T) {
	for _, from := range []string{"bases", "changelogs", "changelogs of transactions"} {
		t.Run(from, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			if s.cfg.Guarantee = processor.AtLeastOnce; strings.HasSuffix(from, "transactions") {
				s.cfg.Guarantee = processor.ExactlyOnce
			}
			deploy := func(values serde.Serde[string], records ...string) []string {
				if from != "bases" {
					s.dir = t.TempDir()
				}
				s.send("in", records...)
				if restored := must(s.run(everything(values))); from == "bases" && restored > 0 {
					t.Errorf("%d records were restored", restored)
				}
				return slices.DeleteFunc(s.news("out"), func(v string) bool { return v == "" })
			}
			deploy(v1, "k a 1", "idle i 1")
			deploy(v2, "k b 2")
			deploy(v2, "k c 3")
			s.send("other", "k ! 1")
			got := deploy(v3, "k d 4", "last z 9000")
			want := []string{
				"held [(a)bc]d", "held [(i)]", "join [(a)]!", "join [(i)]", "join [b]!", "join [c]!", "join d!",
				"session [(a)bc]d", "session z", "sum [(a)bc]d", "sum z", "then [(a)]", "window [(a)bc]d", "window z",
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("results (-want +got):\n%s", diff)
			}
			if got := strings.Join(s.news("plain"), ""); got != "abcdiz" {
				t.Errorf("an output topic has %q", got)
			}
		})
	}
}

func TestARollbackIsRefusedBeforeTheFirstCommit(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.send("in", "k a 1")
	must(s.run(tallied("s", in)))
	must(s.run(tallied("s", in.Values(v2)))) // it commits no record, like one that crashes
	for _, s.cfg.OnStoreChange = range []processor.OnStoreChange{processor.RefuseStore, processor.RebuildStore} {
		s.dir = t.TempDir()
		_, err := s.run(tallied("s", in))
		if _, ok := errors.AsType[*processor.StoreChangedError](err); !ok || !strings.Contains(err.Error(), "upgraded by a later version") {
			t.Errorf("the old version ended with %v", err)
		}
	}
}

func TestARollbackToAnEarlierInputIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.send("in", "k a 1")
	s.send("other", "k b 2")
	must(s.run(tallied("s", in)))
	must(s.run(tallied("s", other.Values(v2))))
	for range 2 {
		if _, err := s.run(tallied("s", in)); err == nil {
			t.Error("the old version runs")
		}
	}
}

func TestAVersionThatIsRefusedUpgradesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.send("in", "k a 1")
	s.send("other", "k a 1")
	old := func(t *processor.Topology) { tallied("t", in)(t); tallied("s", other)(t) }
	must(s.run(old))
	if _, err := s.run(func(t *processor.Topology) { tallied("t", in.Values(v2))(t); renamed(other)(t) }); err == nil {
		t.Error("the new version runs")
	}
	must(s.run(old))
}

func TestOneStartWithRebuildStoreIsEnoughWithoutRecords(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.send("in", "k a 1")
	must(s.run(first()))
	for _, s.cfg.OnStoreChange = range []processor.OnStoreChange{processor.RebuildStore, processor.RefuseStore} {
		must(s.run(renamed(in)))
	}
}

// serving starts an instance with a table, in a folder of its own.
func (s *site) serving(values serde.Serde[string]) (instance, query.Rows[string, string]) {
	server := httptest.NewUnstartedServer(nil)
	s.Cleanup(server.Close)
	s.dir, s.cfg.Queries.Address = s.TempDir(), server.Listener.Addr().String()
	var table *ktable.KTable[string, string]
	i := must(s.start(func(t *processor.Topology) { table = ktable.From(t, "s", in.Values(values)) }))
	server.Config.Handler = query.Handler(i.App)
	server.Start()
	s.until("it has the task or a copy", func() bool {
		p := i.Progress()
		return len(p.Tasks) > 0 || len(p.Standbys) > 0 && p.Standbys[0].Position > 0 && p.Standbys[0].Lag() == 0
	})
	return i, query.Table(i.App, table)
}

func TestStandbysAndQueriesOfBothVersions(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.cfg.Standbys = 1
	has := func(rows query.Rows[string, string], key, want string) {
		t.Helper()
		if got, _, err := rows.Get(t.Context(), key); got != want || err != nil {
			t.Errorf("Get(%q) = %q, %v, want %q", key, got, err, want)
		}
	}
	s.send("in", "old a 1")
	old, _ := s.serving(v1)
	s.settle(old)
	now, rows := s.serving(v2)
	has(rows, "old", "(a)") // from the old instance
	must(0, old.stop())
	s.send("in", "new b 2")
	if restored := s.settle(now); restored > 0 {
		t.Errorf("%d records were restored in spite of the standby", restored)
	}
	back, oldRows := s.serving(v1)
	has(rows, "old", "(a)")
	has(rows, "new", "b")
	if got, _, err := oldRows.Get(t.Context(), "new"); err == nil || !strings.Contains(err.Error(), "upgraded by a later version") {
		t.Errorf("an old instance gets %q, %v", got, err)
	}
	must(0, now.stop())
	<-back.Done()
	if _, ok := errors.AsType[*processor.StoreChangedError](back.stop()); !ok {
		t.Errorf("the old standby took over with %v", back.Err())
	}
}

func TestAnUpgradeIsNeverIgnored(t *testing.T) {
	type total struct{ N int64 }
	totals := serde.Upgrade(func(n int64) total { return total{n} })
	for says, p := range map[string]program{
		"keys cannot have upgrades":      tallied("s", in.Keys(v2)),
		"a global table has no upgrades": func(t *processor.Topology) { ktable.Global(t, "s", in.Values(v2)) },
		`store "b" holds msgpack(topodiff_test.total) without the upgrade`: func(t *processor.Topology) {
			ktable.From(t, "a", topic.Of[string, total]("a").Values(totals))
			ktable.From(t, "b", topic.Of[string, total]("b"))
		},
	} {
		if err := p.topology().Check(); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("Check() = %v, want %q", err, says)
		}
	}
	if topic.Of[string, opt.V[string]]("out").Values(opt.Serde(v2)).Err() == nil {
		t.Error("a topic takes a serde that writes marks")
	}
}
