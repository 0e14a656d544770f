// SPDX-License-Identifier: Apache-2.0

package task_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
)

func taskWith(t *testing.T, p *plan.Plan, out task.Outputs, with func(*task.Config)) *task.Task {
	t.Helper()
	cfg := task.Config{Sub: p.Subs[0], Partition: 2, Out: out}
	with(&cfg)
	tk, err := task.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return tk
}

// at makes records with the given times, named after them, from an offset on.
func at(name string, offset int64, times ...int64) []plan.Raw {
	var recs []plan.Raw
	for i, ts := range times {
		key := name + strconv.FormatInt(ts, 10)
		recs = append(recs, plan.Raw{Key: []byte(key), Value: []byte("v"), Timestamp: ts, Offset: offset + int64(i)})
	}
	return recs
}

func offer(t *testing.T, tk *task.Task, topic string, recs []plan.Raw) {
	t.Helper()
	if err := tk.Offer(topic, recs); err != nil {
		t.Fatal(err)
	}
}

// ran runs the task and returns what came out, without the topic.
func ran(t *testing.T, tk *task.Task, out *outputs, now int64) string {
	t.Helper()
	out.Got = nil
	for {
		n, err := tk.Run(now, 512)
		if err != nil {
			t.Fatal(err)
		}
		if n == 0 {
			break
		}
	}
	s := strings.ReplaceAll(strings.Join(out.Got, " "), "out ", "")
	return strings.ReplaceAll(s, "=v", "")
}

func TestRecordsOfSeveralInputsComeInTheOrderOfTime(t *testing.T) {
	tests := []struct {
		name    string
		maxIdle int64
		run     func(t *testing.T, tk *task.Task, out *outputs)
	}{
		{"both have records", 0, func(t *testing.T, tk *task.Task, out *outputs) {
			offer(t, tk, "a", at("a", 0, 1, 5, 3, 9))
			offer(t, tk, "b", at("b", 0, 2, 4, 8))
			tk.Inputs().Behind("b", true)
			if got, want := ran(t, tk, out, 0), "a1 b2 b4 a5 a3 b8"; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}},
		{"an input is waited for while the broker has more of it", 0, func(t *testing.T, tk *task.Task, out *outputs) {
			offer(t, tk, "a", at("a", 0, 10))
			tk.Inputs().Behind("b", true)
			if got := ran(t, tk, out, 1e6); got != "" {
				t.Errorf("got %s while b is behind", got)
			}
			offer(t, tk, "b", at("b", 0, 7))
			if got, want := ran(t, tk, out, 1e6), "b7 a10"; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}},
		{"and not when it has none", 0, func(t *testing.T, tk *task.Task, out *outputs) {
			offer(t, tk, "a", at("a", 0, 10))
			if got := ran(t, tk, out, 0); got != "a10" {
				t.Errorf("got %s, want a10", got)
			}
		}},
		{"-1 waits for nothing", -1, func(t *testing.T, tk *task.Task, out *outputs) {
			offer(t, tk, "a", at("a", 0, 10))
			tk.Inputs().Behind("b", true)
			if got := ran(t, tk, out, 0); got != "a10" {
				t.Errorf("got %s, want a10", got)
			}
		}},
		{"more than 0 waits that long for an input that had all", 50, func(t *testing.T, tk *task.Task, out *outputs) {
			offer(t, tk, "a", at("a", 0, 10))
			if got := ran(t, tk, out, 1000); got != "" || tk.NextRun() != 1050 {
				t.Errorf("got %q, the next run at %d, want none before 1050", got, tk.NextRun())
			}
			if got := ran(t, tk, out, 1049); got != "" {
				t.Errorf("got %s before the time is over", got)
			}
			if got := ran(t, tk, out, 1050); got != "a10" {
				t.Errorf("got %q, want a10 when the time is over", got)
			}
			offer(t, tk, "a", at("a", 1, 11))
			if got := ran(t, tk, out, 1060); got != "a11" {
				t.Errorf("got %q, want a11: the wait is over until b has records again", got)
			}
			offer(t, tk, "a", at("a", 2, 12))
			offer(t, tk, "b", at("b", 0, 3))
			if got := ran(t, tk, out, 1070); got != "b3" {
				t.Errorf("got %q, want b3 and a new wait", got)
			}
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			out := &outputs{}
			tt.run(t, taskWith(t, joined(t), out, func(c *task.Config) { c.MaxIdle = tt.maxIdle }), out)
		})
	}
}

func TestPunctuations(t *testing.T) {
	var cancel func()
	p := joined(t, func(env plan.Env, next entry) entry {
		n := &plan.Node{Op: "p", ID: 2}
		say := func(name string) func(int64) error {
			return func(at int64) error {
				return next(rec{Key: name + strconv.FormatInt(at, 10), Value: "v", Time: max(env.StreamTime(), 0)})
			}
		}
		cancel = env.Schedule(n, plan.Schedule{Every: 10, Start: plan.NoTime}, say("S"))
		env.Schedule(n, plan.Schedule{Every: 20, Start: 3}, say("A"))
		env.Schedule(n, plan.Schedule{Wall: true, Every: 50, Start: plan.NoTime}, say("W"))
		return next
	})
	out := &outputs{}
	tk := taskWith(t, p, out, func(c *task.Config) { c.Now = 1000 })
	steps := []struct {
		record int64 // or
		wall   int64
		want   string
	}{
		{record: 2, want: "a2 S2"},
		{record: 9, want: "a9 A9"},
		{record: 10, want: "a10 S10"},
		{record: 61, want: "a61 S61 A61"}, // once after a jump
		{record: 65, want: "a65 A65"},     // 63 is on the grid
		{record: 70, want: "a70 S70"},     // on the grid
		{wall: 1049, want: ""},
		{wall: 1050, want: "W1050"},
		{wall: 1175, want: "W1175"},
		{wall: 1199, want: ""},
		{wall: 1200, want: "W1200"},
	}
	for i, s := range steps {
		var got string
		if s.wall == 0 {
			offer(t, tk, "a", at("a", int64(i), s.record))
			got = ran(t, tk, out, 1000)
		} else {
			out.Got = nil
			if _, err := tk.Punctuate(s.wall); err != nil {
				t.Fatal(err)
			}
			got = strings.ReplaceAll(strings.ReplaceAll(strings.Join(out.Got, " "), "out ", ""), "=v", "")
		}
		if got != s.want {
			t.Errorf("step %d: got %q, want %q", i, got, s.want)
		}
	}
	cancel()
	offer(t, tk, "a", at("a", 20, 100))
	if got := ran(t, tk, out, 2000); got != "a100 A100" {
		t.Errorf("after cancel: %q, want a100 A100", got)
	}
}

// What a task knows of time goes with the offsets, and a task that takes it up goes
// on as if there had been no end.
func TestTimesAreTakenUpFromWhatWasCommitted(t *testing.T) {
	observing := func(env plan.Env, next entry) entry {
		n := &plan.Node{Op: "w", Name: "window", ID: 2}
		seen := env.Observed(n)
		env.Schedule(n, plan.Schedule{Every: 10, Start: plan.NoTime}, func(at int64) error {
			return next(rec{Key: fmt.Sprintf("S%d/%d", at, *seen), Value: "v"})
		})
		return func(r rec) error {
			*seen = max(*seen, r.Time)
			return nil
		}
	}
	whole, cut := &outputs{}, &outputs{}
	batches := [][]plan.Raw{at("a", 0, 4, 11), at("a", 2, 7, 15), at("a", 4, 19, 23), at("a", 6, 22, 41)}
	one := taskWith(t, joined(t, observing), whole, func(*task.Config) {})
	starts := map[string]task.Origin{}
	for _, b := range batches {
		if err := one.Process("a", b); err != nil {
			t.Fatal(err)
		}
		again := taskWith(t, joined(t, observing), cut, func(c *task.Config) { c.Start = starts })
		if err := again.Process("a", b); err != nil {
			t.Fatal(err)
		}
		sealed, err := again.Seal()
		if err != nil {
			t.Fatal(err)
		}
		starts = map[string]task.Origin{}
		for topic, pos := range sealed.Next {
			starts[topic] = task.Origin{Position: pos, Metadata: sealed.Metadata[topic]}
		}
	}
	if diff := cmp.Diff(whole.Got, cut.Got); diff != "" {
		t.Errorf("with restarts (-without +with):\n%s", diff)
	}
	if len(whole.Got) != 4 {
		t.Errorf("%d punctuations, want 4: %v", len(whole.Got), whole.Got)
	}
	for _, foreign := range []string{"", "x", "AQAAAAAAAAAA", strings.Repeat("A", 5000), starts["a"].Metadata[:20]} {
		tk := taskWith(t, joined(t), &outputs{}, func(c *task.Config) {
			c.Start = map[string]task.Origin{"a": {Position: task.Position{Offset: 3}, Metadata: foreign}}
		})
		if tk.StreamTime() != plan.NoTime || tk.Inputs().Of("a").Position() != 3 {
			t.Errorf("metadata %q: stream time %d, position %d; want none and 3", foreign, tk.StreamTime(), tk.Inputs().Of("a").Position())
		}
	}
}

func FuzzMetadata(f *testing.F) {
	tk, err := task.New(task.Config{Sub: joined(f).Subs[0], Out: &outputs{}})
	if err != nil {
		f.Fatal(err)
	}
	if err := tk.Process("a", at("a", 0, 4)); err != nil {
		f.Fatal(err)
	}
	sealed, err := tk.Seal()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(sealed.Metadata["a"])
	f.Add("TXIBAAAAAAAAAAAAAAAAAAAAAAAA")
	p := joined(f)
	f.Fuzz(func(t *testing.T, metadata string) {
		start := map[string]task.Origin{"a": {Metadata: metadata}}
		if _, err := task.New(task.Config{Sub: p.Subs[0], Out: &outputs{}, Start: start}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestIdleInputsLetTimeGoOn(t *testing.T) {
	out := &outputs{}
	tk := taskWith(t, joined(t), out, func(c *task.Config) {
		c.SourceIdleness, c.ConfirmEvery = 1000, 300
	})
	confirm := func(from, to int64, topics ...string) {
		t.Helper()
		for now := from; now <= to; now += 100 {
			for _, topic := range topics {
				if _, err := tk.Confirm(now, topic); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	wants := func(what string, want int64) {
		t.Helper()
		if got := tk.StreamTime(); got != want {
			t.Fatalf("%s: stream time %d, want %d", what, got, want)
		}
	}
	confirm(1_000_000, 1_002_000, "a", "b")
	wants("before the first record", plan.NoTime)
	offer(t, tk, "a", at("a", 0, 50))
	ran(t, tk, out, 1_002_000)
	confirm(1_002_000, 1_003_900, "a")
	confirm(1_003_000, 1_003_900, "b")
	wants("b is idle for 900 ms: since before, but not confirmed all the while", 50)
	confirm(1_004_000, 1_004_000, "b")
	confirm(1_004_000, 1_004_000, "a")
	wants("both are idle for 1000 ms", 50+1000)
	confirm(1_004_100, 1_004_500, "a", "b")
	wants("and longer", 50+1500)
	confirm(1_604_500, 1_605_400, "a", "b") // ten minutes without an answer
	wants("after an outage that nobody told of", 50+1500)
	confirm(1_605_500, 1_605_500, "a", "b")
	wants("idle anew", 50+1500+1000)
	tk.Inputs().ResetIdle("a")
	confirm(1_605_600, 1_606_500, "a", "b")
	wants("after a doubt", 50+1500+1000)
	offer(t, tk, "b", at("b", 0, 60))
	ran(t, tk, out, 1_606_500)
	confirm(1_606_600, 1_607_500, "a", "b")
	wants("a record ends the idle time", 50+1500+1000)
}

func TestAPanicInAPunctuationMeetsThePolicy(t *testing.T) {
	boom := errors.New("boom")
	calls := 0
	p := joined(t, func(env plan.Env, next entry) entry {
		env.Schedule(&plan.Node{Op: "p", ID: 2}, plan.Schedule{Every: 10, Start: plan.NoTime}, func(int64) error {
			if calls++; calls == 2 {
				panic(boom)
			}
			return nil
		})
		return next
	})
	var told *task.RecordError
	tk := taskWith(t, p, &outputs{}, func(c *task.Config) {
		c.Policies[plan.Processing].Action = plan.Skip
		c.Report = func(e *task.RecordError) { told = e }
	})
	if err := tk.Process("a", at("a", 0, 1, 12, 23)); err != nil {
		t.Fatal(err)
	}
	if calls != 3 || !errors.Is(told, boom) {
		t.Errorf("%d calls, told %v; want 3 and boom", calls, told)
	}
}

func TestAMergedTaskDoesNotStartWithoutTheTimesOfItsKeys(t *testing.T) {
	unread := errors.New("no response")
	start := func(metadata string) error {
		_, err := task.New(task.Config{Sub: joined(t).Subs[0], Out: &outputs{}, MergedErr: unread, Start: map[string]task.Origin{"a": {Metadata: metadata}}})
		return err
	}
	times := task.RescaledTimesOf(map[string]string{"a": task.NewMetadata()})
	if err := start(times.Metadata("a")); err != nil {
		t.Errorf("a task that was not merged: %v", err)
	}
	times.MarkMerged()
	if err := start(times.Metadata("a")); !errors.Is(err, unread) {
		t.Errorf("a merged task: %v, want %v", err, unread)
	}
}
