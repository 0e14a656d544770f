// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/crashsim"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

// mix depends on every value of a key and on their order.
func mix(a, b string) string { return fmt.Sprint(crc32.ChecksumIEEE([]byte(a+b)) % 1000) }

// mixed is the step with state.
func mixed(s stream, name string) stream {
	return kstream.FromTable(s.GroupByKey().Reduce(name, mix)).MapValues(present)
}

// mixer returns the model of mixed.
func mixer() func(record) record {
	rows := map[string]record{}
	return func(r record) record {
		if old, ok := rows[r.Key]; ok {
			r.Value, r.Timestamp = mix(old.Value, r.Value), max(old.Timestamp, r.Timestamp)
		}
		rows[r.Key] = r
		return r
	}
}

// A trial has a step before or behind one with state.
type trial struct {
	*crashsim.Run
	rnd           *rand.Rand
	before, after func(record) record // models of what stands around the step
	sent          int64
}

// trials runs a property with the state on either side. start makes the run of a step.
func trials(t *testing.T, property func(t *testing.T, rnd *rand.Rand, start func(step func(stream) stream) *trial)) {
	for _, place := range []string{"before state", "behind state"} {
		t.Run(place, func(t *testing.T) {
			crashsim.Trials(t, 12, func(t *testing.T, rnd *rand.Rand, cfg crashsim.Config) {
				cfg.Partitions = 2
				property(t, rnd, func(step func(stream) stream) *trial {
					x := &trial{rnd: rnd, before: func(r record) record { return r }, after: mixer()}
					build := func(s stream) stream { return mixed(step(s.OnError(processor.Skip())), "mixed") }
					if place == "behind state" {
						x.before, x.after = x.after, x.before
						build = func(s stream) stream { return step(mixed(s, "mixed")) }
					}
					x.Run = crashsim.New(t, rnd, topology(build), cfg)
					return x
				})
			})
		})
	}
}

// send sends a record, often a late one or a duplicate, and now and then a null before it. Times are in units of 10 s, so that
// stores drop segments.
func (x *trial) send() record {
	x.sent++
	r := record{
		Key: fmt.Sprint("k", x.rnd.IntN(4)), Value: fmt.Sprint(x.rnd.IntN(4)),
		Timestamp: 10_000 * max(0, x.sent-x.rnd.Int64N(4)*x.rnd.Int64N(8)), Headers: named(fmt.Sprint(x.sent)),
	}
	if x.rnd.IntN(10) == 0 {
		x.Send(topic.Of[string, opt.V[string]]("in"), processor.Record[string, opt.V[string]]{Key: r.Key})
	}
	x.Send(in, r)
	return r
}

func byKey(records []record) map[string][]record {
	all := map[string][]record{}
	for _, r := range records {
		all[r.Key] = append(all[r.Key], r)
	}
	return all
}

// check compares the step with a model, which gets each record with the highest timestamp of its partition.
func (x *trial) check(t *testing.T, passes func(r record, now int64) bool) {
	var want []record
	now := map[int32]int64{}
	for range 100 {
		r := x.before(x.send())
		p := x.PartitionOf([]byte(r.Key))
		if now[p] = max(now[p], r.Timestamp); passes(r, now[p]) {
			want = append(want, x.after(r))
		}
	}
	x.Settle()
	equal(t, "results", byKey(x.Read(out)), byKey(want))
}

func TestDropDuplicatesEqualsItsModel(t *testing.T) {
	id := func(_, v string) string { return v[:1] }
	trials(t, func(t *testing.T, rnd *rand.Rand, start func(func(stream) stream) *trial) {
		within := time.Duration(1+rnd.IntN(30)) * 10 * time.Second
		passed := map[[2]string]int64{}
		start(func(s stream) stream { return s.DropDuplicates("seen", within, id, kstream.PassLate()) }).check(t, func(r record, now int64) bool {
			who := [2]string{r.Key, id(r.Key, r.Value)}
			period := within.Milliseconds()
			if at, ok := passed[who]; ok && r.Timestamp-at < period && at/period >= now/period-1 {
				return false
			}
			passed[who] = now
			return true
		})
	})
}

func TestThrottleEqualsItsModel(t *testing.T) {
	trials(t, func(t *testing.T, rnd *rand.Rand, start func(func(stream) stream) *trial) {
		most, per := 1+rnd.IntN(3), time.Duration(1+rnd.IntN(30))*10*time.Second
		counts := map[string]int{}
		start(func(s stream) stream { return s.Throttle("sent", most, per) }).check(t, func(r record, now int64) bool {
			who := fmt.Sprint(r.Key, " ", now/per.Milliseconds())
			counts[who]++
			return counts[who] <= most
		})
	})
}

// The model is a run with one partition and no crash.
func TestSamplesDependOnTheRecordAlone(t *testing.T) {
	step := func(s stream) stream { return s.Sample(0.7).SampleBy(0.7, value) }
	calm := testdriver.New(t, topology(step))
	trials(t, func(t *testing.T, _ *rand.Rand, start func(func(stream) stream) *trial) {
		start(step).check(t, func(r record, _ int64) bool {
			calm.Pipe(in, r)
			return len(calm.ReadAll(out)) == 1
		})
	})
}

// A retryModel is RetryLater as a list that is searched.
type retryModel struct {
	waits      []time.Duration
	ordered    bool
	now        time.Duration
	list       []*waiting // in the order of arrival
	done, dead []record
}

type waiting struct {
	source, input record
	due           time.Duration
	tries         int
}

// call fails by the value and the time, so a crash changes nothing.
func (m *retryModel) call(v string) (string, error) {
	if mix(v, m.now.String()) < "5" {
		return "", errDown
	}
	return v, nil
}

func (m *retryModel) next() (next *waiting) {
	held := map[string]bool{}
	for _, w := range m.list {
		if !held[w.input.Key] && w.due <= m.now && (next == nil || w.due < next.due) {
			next = w
		}
		held[w.input.Key] = m.ordered
	}
	return next
}

func (m *retryModel) run(after func(record) record) {
	for w := m.next(); w != nil; w = m.next() {
		switch _, err := m.call(w.input.Value); {
		case err == nil:
			m.done = append(m.done, after(w.input))
		case w.tries == len(m.waits):
			m.dead = append(m.dead, w.source)
		default:
			w.due, w.tries = m.now+m.waits[w.tries], w.tries+1
			continue
		}
		m.list = slices.DeleteFunc(m.list, func(x *waiting) bool { return x == w })
	}
}

func TestRetryLaterEqualsItsModel(t *testing.T) {
	trials(t, func(t *testing.T, rnd *rand.Rand, start func(func(stream) stream) *trial) {
		m := &retryModel{waits: []time.Duration{2 * ms, 5 * ms, ms}[:1+rnd.IntN(3)], ordered: rnd.IntN(2) == 0}
		policy := processor.DeadLetter("dead").RetryLater(m.waits...)
		if !m.ordered {
			policy = policy.Unordered()
		}
		x := start(func(s stream) stream { return s.TryMapValues(m.call).OnError(policy) })
		for x.sent < 60 || len(m.list) > 0 {
			for range min(rnd.Int64N(8), 60-x.sent) {
				r := x.send()
				m.list = append(m.list, &waiting{source: r, input: x.before(r), due: m.now})
				m.run(x.after)
			}
			x.Settle()
			by := time.Duration(1+rnd.IntN(3)) * ms
			m.now += by
			m.run(x.after)
			x.Pass(by)
			equal(t, "records that wait", x.Rows("retries"), len(m.list))
		}
		equal(t, "results", byKey(x.Read(out)), byKey(m.done))
		letters := x.Read(dead)
		for i := range letters {
			letters[i].Headers = letters[i].Headers[:1]
		}
		equal(t, "dead letters", byKey(letters), byKey(m.dead))
	})
}
