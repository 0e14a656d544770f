// SPDX-License-Identifier: Apache-2.0

package concurrent

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

type (
	stream   = *kstream.KStream[string, int64]
	record   = processor.Record[string, int64]
	function = func(context.Context, string, int64) (int64, error)
)

var (
	in    = topic.Of[string, int64]("in")
	other = topic.Of[string, int64]("other")
	out   = topic.Of[string, int64]("out")
	dead  = topic.Of[string, int64]("dead")

	errRefused = errors.New("refused")
)

// kinds are the concurrent steps, as maps of values.
var kinds = map[string]func(s stream, f function) stream{
	"by key":    func(s stream, f function) stream { return s.MapValuesAsync(3, f) },
	"in order":  func(s stream, f function) stream { return s.MapValuesAsync(3, f, kstream.InOrder()) },
	"unordered": func(s stream, f function) stream { return s.MapValuesAsync(3, f, kstream.Unordered()) },
	"parallel":  func(s stream, f function) stream { return s.MapValuesParallel(3, f) },
}

func same(_ context.Context, _ string, v int64) (int64, error) { return v, nil }

// mix is an aggregation whose result depends on the order.
func mix(a, b int64) int64 { return (a*31 + b) % 1_000_003 }

func rows(t *ktable.KTable[string, int64]) stream {
	return kstream.FromTable(t).MapValues(func(v opt.V[int64]) int64 { return v.Value })
}

func mixed(s stream, name string, options ...ktable.OptionFor[int64]) stream {
	return rows(s.GroupByKey().Reduce(name, mix, options...))
}

func fails(v int64) bool { return v%7 < 2 }

func picky(_ context.Context, _ string, v int64) (int64, error) {
	switch v % 7 {
	case 0:
		return 0, errRefused
	case 1:
		panic("picky")
	}
	return v, nil
}

// shuffled is a pool whose jobs end in a random order.
type shuffled struct {
	rnd  *rand.Rand
	jobs []*task.Job
}

func (p *shuffled) Start(j *task.Job) { p.jobs = append(p.jobs, j) }

func (p *shuffled) Poll() *task.Job {
	if len(p.jobs) == 0 || p.rnd.IntN(4) > 0 {
		return nil
	}
	i := p.rnd.IntN(len(p.jobs))
	j := p.jobs[i]
	p.jobs = slices.Delete(p.jobs, i, i+1)
	j.Run(context.Background(), nil)
	j.Took = time.Duration(p.rnd.IntN(3)-2) * time.Hour // a negative time makes the step batch at once
	return j
}

func (p *shuffled) Wait() error {
	if len(p.jobs) == 0 {
		return errors.New("the task waits, and no job runs")
	}
	return nil
}

func topology(define func(*processor.Topology, stream) stream) *processor.Topology {
	top := processor.NewTopology("app")
	define(top, kstream.From(top, in, kstream.PartitionedBy(topic.Custom))).To(out)
	return top
}

func live(t *testing.T, rnd *rand.Rand, cfg crashsim.Config, define func(*processor.Topology, stream) stream) *crashsim.Run {
	cfg.Partitions, cfg.Task = 2, func(c *task.Config) { c.Pool = &shuffled{rnd: rnd} }
	return crashsim.New(t, rnd, topology(define), cfg)
}

// random returns records out of order, with duplicates.
func random(rnd *rand.Rand, n, keys int) (list []record) {
	for i := range n {
		r := record{Key: strconv.Itoa(rnd.IntN(keys)), Value: rnd.Int64N(1000), Timestamp: int64(10*i + rnd.IntN(40))}
		if i > 0 && rnd.IntN(10) == 0 {
			r = list[rnd.IntN(i)]
		}
		list = append(list, r)
	}
	return list
}

func byKey(list []record) map[string][]int64 {
	m := map[string][]int64{}
	for _, r := range list {
		m[r.Key] = append(m[r.Key], r.Value)
	}
	return m
}

func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

// withRows mixes values in a row, which it deletes now and then. It fails after it has changed the row.
func withRows(s stream, goroutines int, f function) stream {
	return s.GroupByKey().ProcessParallel(state.KeyValue[string, int64]("rows"), goroutines,
		func(ctx context.Context, key string, v int64, row *opt.V[int64]) (int64, error) {
			*row = opt.V[int64]{Value: mix(row.Value, v), OK: v%5 != 0}
			_, err := f(ctx, key, v)
			return row.Value, err
		})
}

// between puts a step that fails as picky does between two steps with state.
func between(step func(stream, function) stream, f function) func(*processor.Topology, stream) stream {
	return func(_ *processor.Topology, s stream) stream {
		return mixed(step(mixed(s, "before"), f).OnError(processor.DeadLetter("dead")), "behind")
	}
}

// naiveBetween is the model of between.
func naiveBetween(input []record, hasRows bool) (results, letters []record) {
	before, row, behind := map[string]int64{}, map[string]int64{}, map[string]int64{}
	for _, r := range input {
		v := mix(before[r.Key], r.Value)
		if before[r.Key] = v; fails(v) {
			letters = append(letters, r)
			continue
		}
		if hasRows {
			v = mix(row[r.Key], v)
			if row[r.Key] = v; before[r.Key]%5 == 0 {
				delete(row, r.Key)
			}
		}
		behind[r.Key] = mix(behind[r.Key], v)
		results = append(results, record{Key: r.Key, Value: behind[r.Key]})
	}
	return results, letters
}

func TestStepsBetweenStateEqualTheModel(t *testing.T) {
	try := func(name string, step func(stream, function) stream) {
		t.Run(name, func(t *testing.T) {
			crashsim.Trials(t, 10, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
				run, input := live(t, rnd, cfg, between(step, picky)), random(rnd, 120, 1+rnd.IntN(8))
				for _, r := range input {
					run.Send(in, r)
					if rnd.IntN(20) == 0 {
						run.Send(topic.Of[string, opt.V[int64]]("in"), processor.Record[string, opt.V[int64]]{Key: r.Key})
					}
				}
				run.Settle()
				results, letters := naiveBetween(input, name == "rows")
				equal(t, "results", byKey(run.Read(out)), byKey(results))
				equal(t, "dead letters", byKey(run.Read(dead)), byKey(letters))
			})
		})
	}
	for name, step := range kinds {
		try(name, step)
	}
	try("rows", func(s stream, f function) stream { return withRows(s, 3, f) })
}

func TestEmissionsOfACommitPassWithinIt(t *testing.T) {
	for name, step := range kinds {
		t.Run(name, func(t *testing.T) {
			crashsim.Trials(t, 5, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
				onCommit := ktable.Emit(window.OnCommit)
				run := live(t, rnd, cfg, func(_ *processor.Topology, s stream) stream {
					s = step(mixed(step(s, same), "before", onCommit), same)
					return step(rows(s.GroupByKey().Reduce("behind", func(_, v int64) int64 { return v }, onCommit)), same)
				})
				got, want := map[string]int64{}, map[string]int64{}
				for _, r := range random(rnd, 100, 8) {
					run.Send(in, r)
					want[r.Key] = mix(want[r.Key], r.Value)
				}
				run.Settle()
				for _, r := range run.Read(out) {
					got[r.Key] = r.Value
				}
				equal(t, "last results", got, want)
			})
		})
	}
}

// clocked shows the stream time and the offset of each record, and each punctuation.
func clocked(s stream, name string) stream {
	return s.ProcessValuesWith(name, func(pc *processor.Context[string, int64]) (func(record) error, error) {
		pc.EveryStreamTime(50*time.Millisecond, func(at int64) error {
			return pc.Forward(record{Key: name + strconv.Itoa(int(pc.Partition())), Value: at, Timestamp: at})
		})
		return func(r record) error {
			now, _ := pc.StreamTime()
			from, _ := pc.Origin()
			r.Value = mix(mix(r.Value, now), from.Offset)
			return pc.Forward(r)
		}, nil
	})
}

func TestSlowCallsChangeNothingBehindThem(t *testing.T) {
	even := func(_ string, v int64) bool { return v%2 == 0 }
	type slow = func(stream) stream
	for name, define := range map[string]func(*processor.Topology, stream, slow) stream{
		"window": func(_ *processor.Topology, s stream, slow slow) stream {
			t := slow(s).GroupByKey().Windowed(window.Tumbling(50*time.Millisecond).Grace(0)).Emit(window.OnClose).Reduce("w", mix)
			return kstream.FromTable(t).Map(func(k window.Key[string], v opt.V[int64]) (string, int64) { return k.Key, mix(k.Start, v.Value) })
		},
		"timers": func(_ *processor.Topology, s stream, slow slow) stream {
			t := slow(s.Filter(even)).GroupByKey().CountWindows(window.Count(3).OrAfter(90*time.Millisecond)).Reduce("w", mix)
			return kstream.FromTable(t).Map(func(k window.CountKey[string], v opt.V[int64]) (string, int64) { return k.Key, v.Value })
		},
		"punctuations": func(_ *processor.Topology, s stream, slow slow) stream {
			return clocked(slow(clocked(slow(s.Filter(even)), "a")), "b")
		},
		"table": func(top *processor.Topology, s stream, slow slow) stream {
			return slow(slow(s)).JoinTable(ktable.From(top, "t", other), mix)
		},
		"join": func(top *processor.Topology, s stream, slow slow) stream {
			return slow(s).Join("j", kstream.From(top, other), window.Within(60*time.Millisecond).Grace(0), mix)
		},
		"merge": func(_ *processor.Topology, s stream, slow slow) stream {
			return mixed(slow(slow(s).Filter(even)).Merge(s, slow(s.Filter(even))), "m")
		},
	} {
		t.Run(name, func(t *testing.T) {
			crashsim.Trials(t, 5, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
				input := random(rnd, 120, 5)
				results := func(slow slow) map[string][]int64 {
					run := live(t, rnd, cfg, func(top *processor.Topology, s stream) stream { return define(top, s, slow) })
					for _, r := range input {
						run.Send([]topic.Topic[string, int64]{in, in, other}[r.Value%3], r)
					}
					run.Idle(time.Second)
					return byKey(run.Read(out))
				}
				want := results(func(s stream) stream { return s })
				if len(want) == 0 {
					t.Fatal("the topology has no results")
				}
				for _, kind := range []string{"by key", "unordered", "parallel"} {
					equal(t, kind, results(func(s stream) stream { return kinds[kind](s, same) }), want)
				}
			})
		})
	}
}
