// SPDX-License-Identifier: Apache-2.0

package application

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
)

// maxLocated is the number of keys that one request may locate. Each costs a lookup in every task.
const maxLocated = 100

// Windows tells which windows or sessions of a store are closed: those that end at least ClosesAfter ms before the
// watermark of their task.
type Windows struct {
	// ClosesAfter is nil if the store is not that of a windowed aggregation. It has no Tasks then.
	ClosesAfter *int64       `json:"closesAfter,omitzero"`
	Tasks       []WindowTask `json:"tasks"`
	// Missing is the number of the store's tasks that are not listed, because they do not run or their instance does
	// not respond.
	Missing int `json:"missing"`
}

// A WindowTask is one running task of a windowed aggregation.
type WindowTask struct {
	Partition int32  `json:"partition"`
	Watermark *int64 `json:"watermark,omitzero"` // nil before the first record
	// Keys lists those keys of the request that have rows in this task. A key's hash would not do, because the
	// producers of an input topic may partition it in any way.
	Keys []string `json:"keys,omitzero"`
}

// ServeWindows adds the handlers that report [Windows], for the application and for this instance.
func ServeWindows(mux *http.ServeMux, app *processor.App) {
	serve := func(askOthers bool) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			store, keys := r.PathValue("store"), r.URL.Query()["key"]
			a, err := aggregationOf(app, store)
			var all Windows
			if err == nil {
				all, err = a.local(keys)
			}
			if err != nil {
				reply.Fail(w, problemOf(err))
				return
			}
			if askOthers && all.Missing > 0 {
				path := StatusPath + "/stores/" + url.PathEscape(store) + "/windows?" + url.Values{"key": keys}.Encode()
				others, _ := queryPeers[Windows](r.Context(), app, func(string) string { return path }) // Missing counts failures
				all.add(others)
			}
			reply.JSON(w, all)
		}
	}
	mux.Handle("GET /api/stores/{store}/windows", serve(true))
	mux.Handle("GET "+StatusPath+"/stores/{store}/windows", serve(false))
}

// add adds the tasks of other instances.
func (w *Windows) add(others []Windows) {
	for _, other := range others {
		for _, t := range other.Tasks {
			if w.Missing > 0 && !slices.ContainsFunc(w.Tasks, func(known WindowTask) bool { return known.Partition == t.Partition }) {
				w.Tasks, w.Missing = append(w.Tasks, t), w.Missing-1
			}
		}
	}
	slices.SortFunc(w.Tasks, func(a, b WindowTask) int { return cmp.Compare(a.Partition, b.Partition) })
}

// An aggregation is a store, with the operator that closes its windows.
type aggregation struct {
	app   *processor.App
	sub   *plan.Sub
	store *plan.Store
	node  *plan.Node // nil if no operator does
}

func aggregationOf(app *processor.App, store string) (aggregation, error) {
	p := instance.Of(app).Engine.Plan()
	for _, sub := range slices.Concat(p.Subs, p.Globals) {
		i := slices.IndexFunc(sub.Stores, func(s *plan.Store) bool { return s.Name == store })
		if i < 0 {
			continue
		}
		a := aggregation{app: app, sub: sub, store: sub.Stores[i]}
		if i := slices.IndexFunc(sub.Nodes, func(n *plan.Node) bool { return n.UsesWatermark && slices.Index(n.Stores, a.store) == 0 }); i >= 0 {
			a.node = sub.Nodes[i]
		}
		return a, nil
	}
	return aggregation{}, fmt.Errorf("%w: %q", query.ErrNoStore, store)
}

// closesAfter returns the ms from the end of a window until it closes, or nil if the store has no such windows.
// Sliding windows and sessions include their end, so they close 1 ms later than their grace period suggests.
func (a aggregation) closesAfter(empty statestore.Core) *int64 {
	if a.node == nil {
		return nil
	}
	switch s := empty.(type) {
	case *statestore.SessionCore:
		return new(s.Options().Needed) // gap + grace + 1
	case *statestore.WindowCore:
		switch o := s.Options(); {
		case o.Duplicates: // the records of a join
		case o.Listed: // sliding
			return new(a.store.Rules.GraceMs + 1)
		default:
			return new(a.store.Rules.GraceMs)
		}
	}
	return nil
}

// local describes the tasks of this instance.
func (a aggregation) local(keys []string) (Windows, error) {
	empty := a.store.Empty()
	w := Windows{ClosesAfter: a.closesAfter(empty), Tasks: []WindowTask{}}
	if w.ClosesAfter == nil {
		return w, nil
	}
	encoded, err := encodeKeys(empty.(statestore.Readable), keys)
	if err != nil {
		return w, err
	}
	app := instance.Of(a.app).Engine
	tasks, err := app.Tasks(a.sub)
	if err != nil {
		return w, err
	}
	for _, t := range a.app.Progress().Tasks {
		if t.ID.Sub != a.sub.Name || !t.Running {
			continue
		}
		task := WindowTask{Partition: t.ID.Partition, Watermark: a.watermark(t)}
		task.Keys, err = a.held(t.ID, keys, encoded)
		if _, moved := errors.AsType[*engine.ElsewhereError](err); moved {
			continue
		}
		if err != nil {
			return w, err
		}
		w.Tasks = append(w.Tasks, task)
	}
	w.Missing = int(tasks.Partitions) - len(w.Tasks)
	return w, nil
}

// watermark returns the event time up to which a task has closed windows. A Suppress downstream may be ahead of the
// aggregation itself, which advances only with its records.
func (a aggregation) watermark(t processor.TaskProgress) (highest *int64) {
	for _, n := range []*plan.Node{a.node, a.node.ClosedBy} {
		if n == nil {
			continue
		}
		if at, ok := t.Watermarks[instance.Of(a.app).Engine.StepTime(n).Step]; ok && (highest == nil || at > *highest) {
			highest = &at
		}
	}
	return highest
}

func encodeKeys(store statestore.Readable, keys []string) (encoded [][]byte, err error) {
	if len(keys) > maxLocated {
		return nil, fmt.Errorf("%w: %d keys are more than the limit of %d", query.ErrInvalidQuery, len(keys), maxLocated)
	}
	text, _ := store.Texts()
	for _, key := range keys {
		b, err := text.FromText(key)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", query.ErrInvalidQuery, err)
		}
		encoded = append(encoded, append([]byte{}, b...)) // nil would leave a span open
	}
	return encoded, nil
}

// held returns the keys that have rows in a task.
func (a aggregation) held(id processor.TaskID, keys []string, encoded [][]byte) (held []string, err error) {
	part, err := instance.Of(a.app).Engine.Part(id)
	if err != nil {
		return nil, err
	}
	for i, key := range encoded {
		scan, err := part.Scan(a.store.Name, statestore.Span{First: key, Last: key, From: math.MinInt64, To: math.MaxInt64})
		if err != nil {
			return nil, err
		}
		if scan.Next() {
			held = append(held, keys[i])
		}
		if err := errors.Join(scan.Err(), scan.Close()); err != nil {
			return nil, err
		}
	}
	return held, nil
}
