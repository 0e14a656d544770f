// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/window"
)

type (
	texts  = *kstream.KStream[string, string]
	record = processor.Record[string, string]
)

// A site is where a step of a test's topology stands.
type site struct {
	in, other texts
	versions  table
	name      string
}

const hold = 200 * time.Millisecond

func changesOf(t table) texts {
	return kstream.FromTable(t).MapValues(func(v text) string { return fmt.Sprint(v) })
}

func anyText(string) bool                  { return true }
func firstText(m cep.Match[string]) string { v, _ := m.Last("first"); return v }
func lastText(_, v string) string          { return v }
func withRow(v string, row text) string    { return v + "+" + row.Value }

// holding are the steps whose rows fall due after hold.
var holding = map[string]func(site) texts{
	"Suppress": func(s site) texts {
		return changesOf(s.in.GroupByKey().Reduce(s.name, lastText).Suppress(s.name+"-held", ktable.UntilTimeLimit(hold)))
	},
	"Expire": func(s site) texts { return changesOf(s.in.GroupByKey().Reduce(s.name, lastText, ktable.Expire(hold))) },
	"OrAfter": func(s site) texts {
		return kstream.FromTable(s.in.GroupByKey().CountWindows(window.Count(3).OrAfter(hold)).Reduce(s.name, concat)).
			Map(func(k window.CountKey[string], v text) (string, string) { return k.Key, fmt.Sprint(k, v) })
	},
	"pattern": func(s site) texts {
		return cep.Detect(s.in.GroupByKey(), s.name, cep.Begin("first", anyText).NotFollowedBy("second", anyText).Within(hold), firstText, cep.Lateness(0))
	},
	"Lateness": func(s site) texts {
		return cep.Detect(s.in.GroupByKey(), s.name, cep.Begin("first", anyText).Within(hold), firstText, cep.Lateness(hold))
	},
	"Grace": func(s site) texts {
		return s.in.LeftJoinTable(s.versions, withRow, kstream.Named(s.name), kstream.Grace(hold))
	},
	"LeftJoin": func(s site) texts { return s.in.LeftJoin(s.name, s.other, window.Within(hold).Grace(0), withRow) },
	"OuterJoin": func(s site) texts {
		return s.in.OuterJoin(s.name, s.other, window.Within(hold).Grace(0).Before(hold/2), func(a, b text) string { return withRow(a.Value, b) })
	},
}

// around are steps that make the order of a record's work matter.
var around = map[string]func(site) texts{
	"twice":  func(s site) texts { return s.in.FlatMapValues(func(v string) []string { return []string{v, v + "'"} }) },
	"filter": func(s site) texts { return s.in.Filter(func(k, _ string) bool { return k[len(k)-1] != '1' }) },
	"bounded": func(s site) texts {
		return changesOf(s.in.GroupByKey().Reduce(s.name, lastText).Suppress(s.name+"-held", ktable.UntilTimeLimit(hold).MaxRecords(5)))
	},
	"echo": func(s site) texts {
		return s.in.ProcessValues(s.name, func(pc *processor.Context[string, string], r record) error {
			for _, back := range []int64{300, 0, 250} {
				if err := pc.Forward(record{Value: r.Value, Timestamp: max(0, r.Timestamp-back)}); err != nil {
					return err
				}
			}
			return nil
		})
	},
	"lookup": func(s site) texts {
		return s.in.LeftJoinTable(s.in.GroupByKey().Reduce(s.name, lastText).Suppress(s.name+"-held", ktable.UntilTimeLimit(hold)), withRow)
	},
}

// ticking adds the stream time to each value, and sends a record every 100 ms of it.
func ticking(in texts) texts {
	return in.ProcessValuesWith("ticks", func(pc *processor.Context[string, string]) (func(record) error, error) {
		pc.EveryStreamTime(ms(100), func(at int64) error { return pc.Forward(record{Key: "tick", Timestamp: at}) })
		return func(r record) error {
			now, _ := pc.StreamTime()
			r.Value += fmt.Sprint("@", now)
			return pc.Forward(r)
		}, nil
	})
}

func inPortions(t *testing.T, rnd *rand.Rand, cfg crashsim.Config, rows int, define func(site)) *crashsim.Run {
	top, with := processor.NewTopology("app"), cfg.Task
	define(site{
		in: kstream.From(top, named("in")), other: kstream.From(top, named("other")), name: "step",
		versions: ktable.FromWith(top, "rows", named("rows"), ktable.Versioned(time.Hour)),
	})
	cfg.Task = func(c *task.Config) {
		if c.ChunkRows = rows; with != nil {
			with(c)
		}
	}
	return crashsim.New(t, rnd, top, cfg)
}

// jumpy returns records with pauses in between, each up to late ms behind. Those that are not late have different times.
func jumpy(rnd *rand.Rand, late int64) (all []input) {
	for now := late; len(all) < 120; now += 1 + rnd.Int64N(9) {
		if rnd.IntN(15) == 0 {
			now += rnd.Int64N(500)
		}
		c := change{Key: fmt.Sprint("k", rnd.IntN(25)), Value: opt.Some(fmt.Sprint(len(all))), Timestamp: now}
		if late > 0 && rnd.IntN(4) == 0 {
			c.Timestamp -= rnd.Int64N(late)
		}
		if late > 0 {
			c.Headers = plan.Headers{}.With("n", []byte(c.Value.Value))
		}
		all = append(all, input{[]string{"in", "in", "in", "other", "rows"}[rnd.IntN(5)], c})
	}
	return all
}

func TestPortionsChangeNoResultOfAnyTopology(t *testing.T) {
	steps := maps.Clone(holding)
	maps.Copy(steps, around)
	names := slices.Sorted(maps.Keys(steps))
	crashsim.Trials(t, 300, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
		seed, all := rnd.Uint64(), jumpy(rnd, 300)
		define := func(s site) {
			rnd, streams, early := rand.New(rand.NewPCG(seed, 0)), []texts{s.in}, false
			for i := range 1 + rnd.IntN(4) {
				name, from, also, to := names[rnd.IntN(len(names))], rnd.IntN(len(streams)), rnd.IntN(4*len(streams)), rnd.IntN(4)
				if early && (name == "Expire" || name == "Lateness") { // the two orders that task/chunks_order.go leaves open
					from, also = 0, 0
				}
				early = early || name == "Expire" || name == "pattern" || name == "Lateness"
				if s.in, s.name = streams[from], fmt.Sprint("step", i); also < len(streams) && also != from {
					s.in = s.in.Merge(streams[also])
				}
				t.Logf("%s of stream %d and, if there is one, %d, to out%d", name, from, also, to)
				out := steps[name](s)
				if out.To(named(fmt.Sprint("out", to))); name != "OrAfter" { // its new keys would begin another task
					streams = append(streams, out)
				}
			}
			s.in.Merge(s.other).LeftJoinTable(s.versions, withRow) // all is one task
		}
		cfg.Calm = true
		whole, parts := inPortions(t, rnd, cfg, 0, define), inPortions(t, rnd, cfg, 1+rnd.IntN(3), define)
		for _, run := range []*crashsim.Run{whole, parts} {
			send(run, all)
			run.Idle(time.Second)
		}
		for i := range 4 {
			out := named(fmt.Sprint("out", i))
			same(t, out.Name(), whole.Read(out), parts.Read(out))
		}
	})
}

func TestACrashBetweenPortionsChangesNoResultAndNoPunctuation(t *testing.T) {
	for name, step := range holding {
		t.Run(name, func(t *testing.T) {
			crashsim.Trials(t, 20, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
				all, define := jumpy(rnd, 0), func(s site) { ticking(step(s)).To(named("out")) }
				whole, parts := inPortions(t, rnd, crashsim.Config{Calm: true}, 0, define), inPortions(t, rnd, cfg, 1, define)
				send(whole, all)
				send(parts, all)
				same(t, "results", whole.Read(named("out")), parts.Read(named("out")))
			})
		})
	}
}

const dueRows, portion = 100, 4

func fill(run *crashsim.Run) {
	for i := range int64(dueRows) {
		run.Send(named("in"), record{Key: fmt.Sprint(i), Value: "v", Timestamp: i})
	}
	run.Settle()
}

func jump(run *crashsim.Run) {
	run.Send(named("in"), record{Key: "last", Value: "v", Timestamp: 10_000})
	run.Settle()
}

func expectPortions(t *testing.T, define func(site), end func(*crashsim.Run)) {
	t.Helper()
	run := inPortions(t, rand.New(rand.NewPCG(1, 0)), crashsim.Config{}, portion, define)
	fill(run)
	before := len(run.Read(named("out")))
	end(run)
	due := slices.DeleteFunc(run.Read(named("out"))[before:], func(r record) bool { return r.Key == "last" })
	if len(due) != dueRows || run.Burst() > portion {
		t.Errorf("%d results, %d at once; want %d, and %d", len(due), run.Burst(), dueRows, portion)
	}
}

func TestATaskCanCommitAfterEachPortion(t *testing.T) {
	for name, step := range holding {
		define := func(s site) {
			step(s).Foreach(func(record) {}) // a branch that it never meets
			s.name = "second"
			step(s).To(named("out"))
		}
		t.Run(name+" by a record", func(t *testing.T) { expectPortions(t, define, jump) })
		t.Run(name+" in a pause", func(t *testing.T) { expectPortions(t, define, func(r *crashsim.Run) { r.Idle(time.Minute) }) })
	}
	t.Run("EmitEvery", func(t *testing.T) {
		expectPortions(t, func(s site) {
			changesOf(s.in.GroupByKey().Reduce("last", lastText).EmitEvery("unsent", time.Minute)).To(named("out"))
		}, func(r *crashsim.Run) { r.Pass(time.Minute) })
	})
	t.Run("Expire by a record that joins the table", func(t *testing.T) {
		expectPortions(t, func(s site) {
			rows := s.in.GroupByKey().Reduce("last", lastText, ktable.Expire(hold))
			changesOf(rows).To(named("out"))
			s.other.LeftJoinTable(rows, withRow).To(named("joined"))
		}, func(r *crashsim.Run) {
			send(r, []input{{"other", change{Key: "1", Value: opt.Some("v"), Timestamp: 10_000}}})
		})
	})
}

func TestPortionsBelongToTheRecordThatMadeThemDue(t *testing.T) {
	for name, step := range holding {
		t.Run(name, func(t *testing.T) {
			begun, ended, results := 0, 0, 0
			cfg := crashsim.Config{Calm: true, Task: func(c *task.Config) {
				c.Trace = func(r task.Taken) ([]plan.Header, func(error)) {
					begun++
					return r.Headers, func(err error) { ended++; same(t, "error of a trace", nil, err) }
				}
			}}
			run := inPortions(t, testkit.Rand(t), cfg, portion, func(s site) {
				step(s).ProcessValues("origin", func(pc *processor.Context[string, string], r record) error {
					if from, _ := pc.Origin(); from.Offset == dueRows && r.Key != "last" {
						results++
					}
					return nil
				})
			})
			fill(run)
			jump(run)
			same(t, "traces begun and ended, results of the last record", []int{dueRows + 1, dueRows + 1, dueRows}, []int{begun, ended, results})
		})
	}
}

func TestTimeByIsCalledOnceForARecordThatWaitsForPortions(t *testing.T) {
	top, calls := processor.NewTopology("app"), 0
	in := kstream.From(top, named("in"), kstream.TimeBy(func(r record, _ int64) int64 { calls++; return r.Timestamp }))
	holding["pattern"](site{in: in, name: "step"}).To(named("out"))
	run := crashsim.New(t, testkit.Rand(t), top, crashsim.Config{Calm: true, Task: func(c *task.Config) { c.ChunkRows = portion }})
	fill(run)
	jump(run)
	same(t, "calls of TimeBy, results at once", []int{dueRows + 1, portion}, []int{calls, run.Burst()})
}

func TestRecordsOfOneMillisecondLeaveGraceInPortions(t *testing.T) {
	const sorted, keys = 1 << 14, 1000
	run := inPortions(t, testkit.Rand(t), crashsim.Config{Calm: true}, portion, func(s site) { holding["Grace"](s).To(named("out")) })
	want := make([]record, 2*sorted+keys)
	for i := range want {
		want[i] = record{Key: fmt.Sprint(i * 7 % keys), Value: fmt.Sprint(i), Timestamp: 1}
		run.Send(named("in"), want[i])
		want[i].Value += "+"
	}
	jump(run)
	for part := range slices.Chunk(want, sorted) {
		slices.SortStableFunc(part, func(a, b record) int { return strings.Compare(a.Key, b.Key) })
	}
	equal := func(a, b record) bool { return a.Key == b.Key && a.Value == b.Value }
	if got := run.Read(named("out")); !slices.EqualFunc(got, want, equal) || run.Burst() > sorted {
		t.Errorf("%d results, %d at once; want %d, sorted by key in parts of %d", len(got), run.Burst(), len(want), sorted)
	}
}

func TestLargeRecordsOfOneMillisecondLeaveGraceInSmallerPortions(t *testing.T) {
	const records, mostAtOnce = 200, 64
	run := inPortions(t, testkit.Rand(t), crashsim.Config{Calm: true}, portion, func(s site) {
		holding["Grace"](s).MapValues(func(v string) string { return v[:1] }).To(named("out"))
	})
	large := strings.Repeat("v", 256<<10)
	for i := range records {
		run.Send(named("in"), record{Key: fmt.Sprint(i), Value: large, Timestamp: 1})
	}
	run.Settle()
	jump(run)
	same(t, "results, and results at once", []int{records, mostAtOnce}, []int{len(run.Read(named("out"))), run.Burst()})
}

func TestARecordMeetsMorePartnersThanMemoryHolds(t *testing.T) {
	const partners = 400
	for _, join := range []string{"LeftJoin", "OuterJoin"} {
		run := inPortions(t, testkit.Rand(t), crashsim.Config{Calm: true}, 0, func(s site) {
			holding[join](s).MapValues(func(v string) string { return v[:3] + v[len(v)-2:] }).To(named("out"))
		})
		want := make([]record, partners)
		for i := range want {
			run.Send(named("in"), record{Key: "k", Value: fmt.Sprintf("%03d", i) + strings.Repeat("v", 32<<10), Timestamp: int64(i / 8)})
			want[i] = record{Key: "k", Value: fmt.Sprintf("%03d+r", i), Timestamp: 60}
		}
		run.Settle()
		run.Send(named("other"), record{Key: "k", Value: "r", Timestamp: 60})
		jump(run)
		same(t, join, want, run.Read(named("out")))
	}
}

func TestRowsThatAPortionHasLeftDoNotFillABuffer(t *testing.T) {
	run := inPortions(t, testkit.Rand(t), crashsim.Config{}, portion, func(s site) {
		s.in.GroupByKey().Reduce("last", lastText).Suppress("held", ktable.UntilTimeLimit(hold).MaxBytes(3000).FailWhenFull()).To(named("out"))
	})
	fill(run)
	send(run, []input{{"in", change{Key: "large", Value: opt.Some(string(make([]byte, 2900))), Timestamp: 10_000}}})
	same(t, "results", dueRows, len(run.Read(named("out"))))
}

// A pattern skips events that it has had from the same offset before a crash.
func TestAPatternTakesAllPortionsOfARecordThatIsReadAgain(t *testing.T) {
	run := inPortions(t, rand.New(rand.NewPCG(1, 0)), crashsim.Config{}, 1, func(s site) {
		cep.Detect(holding["Lateness"](s).GroupByKey(), "pairs", cep.Begin("first", anyText).Next("second", anyText).Within(time.Hour), firstText, cep.Lateness(0)).To(named("out"))
	})
	send(run, slices.Repeat([]input{{"in", change{Key: "k", Value: opt.Some("v"), Timestamp: 1}}}, dueRows))
	jump(run)
	same(t, "pairs", dueRows-1, len(run.Read(named("out"))))
}

func TestPortionsDoNotOvertakeAPunctuationOfAnotherInput(t *testing.T) {
	var results [2][]record
	for i := range results {
		run := inPortions(t, testkit.Rand(t), crashsim.Config{}, i*portion, func(s site) {
			s.in = s.in.Filter(func(k, _ string) bool { return k != "last" })
			holding["pattern"](s).Merge(ticking(s.other)).To(named("out"))
		})
		fill(run)
		jump(run)
		results[i] = run.Read(named("out"))
	}
	same(t, "results", results[0], results[1])
}
