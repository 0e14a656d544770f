// SPDX-License-Identifier: Apache-2.0

package connect_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

func TestMain(m *testing.M) { connecttest.Main(m, plugins(nil)) }

// numbers is a source of Parts parts, each with the values "<part>:0" and so on below Count, and the key "<part>".
type numbers struct {
	Parts   int           `connect:"parts" default:"1"`
	Count   int           `connect:"count,required"`
	Pace    time.Duration `connect:"pace"`
	Secret  string        `connect:"secret,secret"`
	Fail    string        `connect:"fail" oneof:"always,panic,midway"`
	Keyless bool          `connect:"keyless"`
}

type position struct {
	Next int `json:"next"`
}

func partOf(i int) connect.Part { return connect.PartOf("part", strconv.Itoa(i)) }

func (n numbers) Read(ctx context.Context, task *connect.Task, out connect.Output) error {
	switch n.Fail {
	case "always":
		return fmt.Errorf("the password %s is wrong", n.Secret)
	case "panic":
		panic("out of order")
	}
	next := map[int]position{}
	for i := range n.Parts {
		var at position
		if _, err := out.Position(partOf(i), &at); err != nil {
			return err
		} else if task.Owns(partOf(i)) && at.Next < n.Count {
			next[i] = at
		}
	}
	for sent := 0; len(next) > 0; {
		for i, at := range next {
			r := connect.Record{Key: fmt.Append(nil, i), Value: fmt.Appendf(nil, "%d:%d", i, at.Next)}
			if n.Keyless {
				r.Key = nil
			}
			if err := out.Send(r); err != nil {
				return err
			}
			if sent++; n.Fail == "midway" && sent == 8 {
				return errors.New("the line has dropped")
			}
			if next[i] = (position{at.Next + 1}); at.Next+1 == n.Count {
				delete(next, i)
			}
			if err := out.Mark(partOf(i), position{at.Next + 1}); err != nil {
				return err
			}
			if n.Fail == "midway" && sent == 5 {
				if err := out.Commit(); err != nil {
					return err
				}
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(n.Pace):
		}
	}
	return nil
}

// store is the target of a sink: rows and offsets that change together.
type store struct {
	mu      sync.Mutex
	rows    []string
	offsets map[connect.Partition]int64
	flushes int
}

func newStore() *store { return &store{offsets: map[connect.Partition]int64{}} }

func (s *store) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.rows)
}

// take returns the rows and forgets them.
func (s *store) take() (rows []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	rows, s.rows = s.rows, nil
	return rows
}

// storing is a sink that rejects values with "bad" in them. With Lose, every second flush takes effect and then fails.
type storing struct {
	Lose  bool `connect:"lose.answers"`
	Whole bool `connect:"whole"` // rows are topic, key and value
	to    *store
}

type writer struct {
	storing
	task *connect.Task
	held []connect.Record
}

func (s storing) Open(_ context.Context, task *connect.Task) (connect.Writer, error) {
	return &writer{storing: s, task: task}, nil
}

func (w *writer) Write(_ context.Context, records []connect.Record) error {
	for _, r := range records {
		if !bytes.Contains(r.Value, []byte("bad")) {
			w.held = append(w.held, r)
		} else if err := w.task.Reject(r, errors.New("the target dislikes it")); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) Flush(context.Context) error {
	w.to.mu.Lock()
	defer w.to.mu.Unlock()
	for _, r := range w.held {
		row := string(r.Value)
		if w.Whole {
			row = fmt.Sprintf("%s %s %s", r.Topic, r.Key, r.Value)
		}
		w.to.rows, w.to.offsets[r.Origin()] = append(w.to.rows, row), r.Offset+1
	}
	w.held = nil
	if w.to.flushes++; w.Lose && w.to.flushes%2 == 1 {
		return errors.New("the answer is lost")
	}
	return nil
}

func (w *writer) Close() error { return nil }

func (w *writer) Resume(context.Context, []connect.Partition) (map[connect.Partition]int64, error) {
	w.to.mu.Lock()
	defer w.to.mu.Unlock()
	return maps.Clone(w.to.offsets), nil
}

func (w *writer) Move(_ context.Context, offsets map[connect.Partition]int64) error {
	w.to.mu.Lock()
	defer w.to.mu.Unlock()
	maps.Copy(w.to.offsets, offsets)
	return nil
}

// edit is a transform that appends to values and topics, and fails at one value and drops another.
type edit struct {
	Value string `connect:"value"`
	Topic string `connect:"topic"`
	Fail  string `connect:"fail"`
	Drop  string `connect:"drop"`
	Pad   int    `connect:"pad"`
}

func (e edit) Step() (connect.Step, error) {
	return func(r *connect.Record) (bool, error) {
		if string(r.Value) == e.Fail {
			return false, errors.New("it can't be edited")
		}
		keep := string(r.Value) != e.Drop
		r.Value, r.Topic = slices.Concat(r.Value, []byte(e.Value), make([]byte, e.Pad)), r.Topic+e.Topic
		return keep, nil
	}, nil
}

// valueIs is a predicate.
type valueIs struct {
	Value string `connect:"value,required"`
}

func (v valueIs) Test() (func(*connect.Record) bool, error) {
	return func(r *connect.Record) bool { return string(r.Value) == v.Value }, nil
}

// brackets is a converter whose topics have values in brackets.
type brackets struct{}

func (brackets) Encoder(context.Context, bool) (connect.Step, error) {
	return func(r *connect.Record) (bool, error) {
		r.Value = fmt.Appendf(nil, "[%s]", r.Value)
		return true, nil
	}, nil
}

func (brackets) Decoder(context.Context, bool) (connect.Step, error) {
	return func(r *connect.Record) (bool, error) {
		r.Value = bytes.Trim(r.Value, "[]")
		return true, nil
	}, nil
}

func plugins(to *store) connect.Plugins {
	return connect.Plugins{
		{Name: "test", Aliases: []string{"org.example.NumbersConnector"}, Doc: "Counts.", Value: numbers{}},
		{Name: "test", Value: storing{to: to}},
		{Name: "Edit", Value: edit{}},
		{Name: "ValueIs", Value: valueIs{}},
		{Name: "brackets", Value: brackets{}},
	}
}

type (
	config     = map[string]string
	connectors = map[string]map[string]string
)

func start(t *testing.T, b *connecttest.Cluster, cfg connect.Config) *connect.Worker {
	t.Helper()
	cfg.Brokers, cfg.Logger = []string{b.Addr}, slog.New(slog.NewTextHandler(t.Output(), nil))
	if cfg.Plugins == nil {
		cfg.Plugins = plugins(nil)
	}
	w, err := connect.Start(t.Context(), cfg)
	must(t, err)
	t.Cleanup(func() { _ = w.Close() })
	return w
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func values(records []connect.Record) (all []string) {
	for _, r := range records {
		all = append(all, string(r.Value))
	}
	return all
}

// counted returns an error unless each part's numbers are there once and in order.
func counted(got []string, parts, count int) error {
	next := make([]int, parts)
	for _, value := range got {
		var part, n int
		if _, err := fmt.Sscanf(value, "%d:%d", &part, &n); err != nil || n != next[part] {
			return fmt.Errorf("%q comes in place of %d:%d", value, part, next[part])
		}
		next[part]++
	}
	if len(got) != parts*count {
		return fmt.Errorf("%d of %d records are there", len(got), parts*count)
	}
	return nil
}

// awaitStatus waits until all tasks of a connector satisfy ok.
func awaitStatus(t *testing.T, w *connect.Worker, name string, ok func(connect.TaskStatus) bool) (s connect.Status) {
	t.Helper()
	connecttest.Await(t, "the tasks of "+name, func() (err error) {
		if s, err = w.Status(t.Context(), name); err == nil && slices.ContainsFunc(s.Tasks, func(ts connect.TaskStatus) bool { return !ok(ts) }) {
			err = fmt.Errorf("they are %+v", s.Tasks)
		}
		return err
	})
	return s
}

func in(state connect.State) func(connect.TaskStatus) bool {
	return func(t connect.TaskStatus) bool { return t.State == state }
}
