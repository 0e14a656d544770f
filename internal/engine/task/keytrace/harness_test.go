// SPDX-License-Identifier: Apache-2.0

package keytrace_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/task/keytrace"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// An app runs one task for each sub-topology, and passes the records of repartition topics on at once.
type app struct {
	t       *testing.T
	hub     keytrace.Hub
	plan    *plan.Plan
	tasks   map[*plan.Sub]*task.Task
	stores  map[string]statestore.Core
	offsets map[string]int64
	queue   []written
	log     []string // all written records
}

type written struct {
	topic string
	plan.Raw
}

func start(t *testing.T, build func(*processor.Topology)) *app {
	t.Helper()
	top := processor.NewTopology("app")
	build(top)
	p, err := plan.GraphOf(top).Build()
	if err != nil {
		t.Fatal(err)
	}
	a := &app{t: t, plan: p, tasks: map[*plan.Sub]*task.Task{}, stores: map[string]statestore.Core{}, offsets: map[string]int64{}}
	db, err := statestore.Memory().Open("task")
	a.check(err)
	instant := &plan.Instant{Time: plan.NoTime}
	for _, sub := range slices.Concat(p.Globals, p.Subs) {
		var stores []statestore.Core
		for _, def := range sub.Stores {
			base, err := db.Base(def.Name)
			a.check(err)
			a.stores[def.Name] = def.Open(base, statestore.Options{})
			stores = append(stores, a.stores[def.Name])
		}
		a.tasks[sub], err = task.New(task.Config{
			Sub: sub, Stores: stores, Out: a, Follow: &a.hub, Instant: instant, Policies: plan.Policies{{Action: plan.Skip}},
			Global: func(name string) statestore.Core { return a.stores[name] },
		})
		a.check(err)
	}
	return a
}

func (a *app) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// Output implements [task.Outputs].
func (a *app) Output(topic string) plan.Output {
	return func(key, value []byte, timestamp int64, _ []plan.Header) error {
		a.queue = append(a.queue, written{topic, plan.Raw{Key: slices.Clone(key), Value: slices.Clone(value), Timestamp: timestamp}})
		a.log = append(a.log, fmt.Sprintf("%s %q %q %d", topic, key, value, timestamp))
		return nil
	}
}

func (a *app) send(topic, key, value string, timestamp int64) {
	a.t.Helper()
	a.sendRaw(topic, plan.Raw{Key: []byte(key), Value: []byte(value), Timestamp: timestamp})
}

func (a *app) sendRaw(topic string, r plan.Raw) {
	a.t.Helper()
	a.queue = append(a.queue, written{topic, r})
	a.drain()
}

func (a *app) drain() {
	a.t.Helper()
	for ; len(a.queue) > 0; a.queue = a.queue[1:] {
		w := a.queue[0]
		w.Offset = a.offsets[w.topic]
		a.offsets[w.topic]++
		for sub, t := range a.tasks {
			if slices.Contains(sub.Topics(nil), w.topic) {
				a.check(t.Process(w.topic, []plan.Raw{w.Raw}))
			}
		}
	}
}

func (a *app) commit() {
	a.t.Helper()
	for _, sub := range slices.Concat(a.plan.Globals, a.plan.Subs) {
		sealed, err := a.tasks[sub].Seal()
		a.check(err)
		a.check(a.tasks[sub].Commit(sealed, func(s statestore.Core) statestore.Header {
			return statestore.Header{Kind: s.Kind(), Serdes: s.Serdes(), Format: statestore.Format}
		}))
		a.drain()
	}
}

func (a *app) follow(keys ...string) *keytrace.Trace {
	a.t.Helper()
	trace, err := a.hub.Start(keys, time.Now)
	a.check(err)
	a.t.Cleanup(trace.Close)
	return trace
}

// expect compares the passages since the last call with their text, which has a line for each passage and step.
func (a *app) expect(trace *keytrace.Trace, want string) {
	a.t.Helper()
	passages, skipped := trace.Take()
	var got []string
	for _, p := range passages {
		got = append(got, linesOf(p)...)
	}
	var wanted []string
	for line := range strings.Lines(strings.TrimSpace(want)) {
		wanted = append(wanted, strings.TrimSpace(line))
	}
	if diff := cmp.Diff(wanted, got); diff != "" || skipped != 0 {
		a.t.Errorf("%d passages skipped; got:\n%s\n(-want +got):\n%s", skipped, strings.Join(got, "\n"), diff)
	}
}

var site = regexp.MustCompile(`\S+_test\.go:\d+`)

func linesOf(p *keytrace.Passage) []string {
	lines := []string{"# " + p.Cause}
	if p.Input != nil {
		lines[0] = fmt.Sprintf("# %s@%d", p.Input.Topic, p.Input.Offset)
	}
	for _, s := range p.Steps {
		line := s.Operator
		if s.Got != nil {
			line += " <" + textOf(s.Got)
		}
		for _, n := range s.Notes {
			line += fmt.Sprintf(" (%s: %s", n.Outcome, n.Text)
			if n.Key != nil {
				line += " " + string(n.Key)
			}
			if w := n.Window; w != nil {
				line += fmt.Sprintf(" [%d %d] closes %d, now %d", w.Start, w.End, w.ClosesAt, w.Watermark)
			}
			line += ")"
		}
		for _, r := range s.Sent {
			line += " >" + textOf(r)
		}
		lines = append(lines, site.ReplaceAllString(line, "SITE"))
	}
	return lines
}

// textOf returns key[window]=value@time, with a * after a key that is not followed.
func textOf(r *keytrace.Record) string {
	text := strings.Trim(string(r.Key), `"`)
	if r.Follow != nil {
		text += "*"
	}
	if w := r.Window; w != nil && w.End != nil {
		text += fmt.Sprintf("[%d %d]", w.Start, *w.End)
	}
	return fmt.Sprintf("%s=%s@%d", text, strings.Trim(string(r.Value), `"`), r.Timestamp)
}
