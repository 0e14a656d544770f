// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/state"
)

// ErrNoStore says that an application has no store of a name that can be asked.
var ErrNoStore = errors.New("there is no such store")

// JSONRows is a store as it is asked by a program that knows its name only: keys and values are JSON, see
// [serde.Text]. Its methods may be called concurrently.
type JSONRows struct {
	source       *source
	codec        state.Readable
	keys, values serde.Text
}

// A JSONKey is the key of a row, with the times of its window or session, ms since the Unix epoch.
type JSONKey struct {
	Key        jsontext.Value
	Start, End int64
}

// A Selection says which rows are wanted. The zero Selection wants all.
type Selection struct {
	Key         opt.V[string] // only the rows of this key
	First, Last opt.V[string] // the rows from a key to another one, both included
	Prefix      opt.V[string] // the rows whose encoded keys begin with that of a text; not for windows and sessions
	From, To    time.Time     // of windows and sessions, as in [WindowRows] and [SessionRows]
}

// JSON asks app for a store by its name. An error wraps [ErrNoStore].
func JSON(app *processor.App, store string) (JSONRows, error) {
	var def *plan.Store
	p := instance.Of(app).Engine.Plan()
	for _, sub := range slices.Concat(p.Subs, p.Globals) {
		if i := slices.IndexFunc(sub.Stores, func(s *plan.Store) bool { return s.Name == store }); i >= 0 {
			def = sub.Stores[i]
		}
	}
	if def == nil {
		return JSONRows{}, fmt.Errorf("%w: %q", ErrNoStore, store)
	}
	s := knownSource(app, def)
	codec, _ := s.codec.(state.Readable)
	if codec == nil {
		return JSONRows{}, fmt.Errorf("%w that can be asked: %q holds what a step works with", ErrNoStore, store)
	}
	if s.err != nil {
		return JSONRows{}, s.err
	}
	keys, values := codec.Texts()
	if s.shown != nil {
		keys, values = s.shown.Keys, s.shown.Values
	}
	return JSONRows{s, codec, keys, values}, nil
}

// Kind returns the kind of store, such as [state.KindWindow].
func (r JSONRows) Kind() string { return r.codec.Kind() }

// Topology returns the name of the store's topology, or "" if it was not made by [processor.Topology.AddTopology].
func (r JSONRows) Topology() string { return r.source.sub.Topology }

// Retention is for how long, by stream time, windows and sessions stay; 0: rows stay.
func (r JSONRows) Retention() time.Duration {
	var ms int64
	switch s := r.codec.(type) {
	case interface{ Options() state.WindowOptions }:
		ms = s.Options().Retention
	case interface{ Options() state.SessionOptions }:
		ms = s.Options().Retention
	}
	return time.Duration(ms) * time.Millisecond
}

// Serdes names the encodings of keys and values.
func (r JSONRows) Serdes() string { return r.codec.Serdes() }

// Get returns the row of a key, written as [Selection] has it; of windows and sessions the last one. ok is false if there
// is none.
func (r JSONRows) Get(ctx context.Context, which Selection, options ...Option) (row Row[JSONKey, jsontext.Value], ok bool, err error) {
	if r.Kind() != state.KindKeyValue || !which.Key.OK {
		for row, err := range r.Rows(ctx, which, append(options, Backward())...) {
			return row, err == nil, err
		}
		return row, false, nil
	}
	w, err := r.want(which)
	if err != nil {
		return row, false, err
	}
	raw, err := r.source.get(ctx, w.key, optionsOf(options))
	if err != nil || !raw.ok {
		return row, false, err
	}
	row, err = r.decode(w.key, raw.value, raw.timestamp)
	return row, err == nil, err
}

// Rows gives the selected rows, in the order of [Rows.Range], then of their times.
func (r JSONRows) Rows(ctx context.Context, which Selection, options ...Option) iter.Seq2[Row[JSONKey, jsontext.Value], error] {
	return scan(ctx, r.source, options, func() (wanted, error) { return r.want(which) }, r.decode)
}

// Watch gives what Rows does, and then each change, until ctx ends.
func (r JSONRows) Watch(ctx context.Context, which Selection, options ...Option) iter.Seq2[Change[JSONKey, jsontext.Value], error] {
	return watch(ctx, r.source, options, func() (wanted, error) { return r.want(which) }, r.decode)
}

func (r JSONRows) want(which Selection) (w wanted, err error) {
	w.span.From, w.span.To = math.MinInt64, math.MaxInt64
	if !which.From.IsZero() {
		w.span.From = which.From.UnixMilli()
	}
	if !which.To.IsZero() {
		w.span.To = which.To.UnixMilli()
	}
	switch timed := r.Kind() != state.KindKeyValue; {
	case !timed && (!which.From.IsZero() || !which.To.IsZero()):
		return w, fmt.Errorf("%w: rows without windows have no times to choose by", ErrQuestion)
	case which.Key.OK && (which.First.OK || which.Last.OK || which.Prefix.OK), which.Prefix.OK && (which.First.OK || which.Last.OK):
		return w, fmt.Errorf("%w: choose by a key, by what keys begin with, or from a key to another one", ErrQuestion)
	case which.Prefix.OK && timed:
		return w, fmt.Errorf("%w: the keys of windows and sessions can't be asked for by what they begin with", ErrQuestion)
	case r.source.shown != nil && (which.First.OK || which.Last.OK):
		return w, fmt.Errorf("%w: the rows of this operator have no ranges: choose by a key, or by what keys begin with", ErrQuestion)
	case r.source.shown != nil && !which.Key.OK && !which.Prefix.OK:
		w.span.Prefix, w.span.First = true, r.source.shown.Prefix
		return w, nil
	case which.Prefix.OK:
		w.span.Prefix = true
		w.span.First, err = r.key(which.Prefix.Value)
		return w, err
	case which.Key.OK:
		which.First, which.Last = which.Key, which.Key
	}
	w.span.First, w.span.Last, err = bounds(r.key, which.First, which.Last)
	if which.Key.OK {
		w.key = w.span.First
	}
	return w, err
}

func (r JSONRows) key(text string) ([]byte, error) {
	key, err := r.keys.FromText(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrQuestion, err)
	}
	if shown := r.source.shown; shown != nil {
		key = slices.Concat(shown.Prefix, key)
	}
	return key, nil
}

func (r JSONRows) decode(place, value []byte, timestamp int64) (row Row[JSONKey, jsontext.Value], err error) {
	row.Timestamp = timestamp
	var key []byte
	if key, row.Key.Start, row.Key.End, err = r.codec.Split(place); err != nil {
		return row, err
	}
	if shown := r.source.shown; shown != nil {
		key = key[len(shown.Prefix):]
	}
	if row.Key.Key, err = r.keys.ToJSON(key); err != nil {
		return row, fmt.Errorf("decode key %x: %w", key, err)
	}
	if value == nil { // it was deleted
		return row, nil
	}
	if row.Value, err = r.values.ToJSON(value); err != nil {
		err = fmt.Errorf("decode the value of key %s: %w", row.Key.Key, err)
	}
	return row, err
}
