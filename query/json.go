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

	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

// ErrNoStore means that the application has no queryable store with the given name.
var ErrNoStore = errors.New("there is no such store")

// JSONRows queries a store by name, without its Go types. Keys and values are JSON. A value that JSON cannot represent,
// such as NaN or invalid UTF-8, becomes {"$bytes": "..."} with its encoding in Base64. A JSONRows is safe for
// concurrent use.
type JSONRows struct {
	source       *source
	codec        statestore.Readable
	keys, values serdecore.Text
}

// A JSONKey is the key of a row. Start and End bound its window or session, in ms since the Unix epoch.
type JSONKey struct {
	Key        jsontext.Value
	Start, End int64
	// Indexed has the row's value in each secondary index, by the name of the index.
	Indexed map[string]jsontext.Value
}

// A Selection selects rows. Keys are given as text. The zero Selection selects all rows.
type Selection struct {
	Key         opt.V[string] // only the rows of this key
	First, Last opt.V[string] // a range of keys, both ends included
	Prefix      opt.V[string] // rows whose encoded key starts with the encoded prefix; not for windows or sessions
	From, To    time.Time     // a time range of windows or sessions, as in [WindowRows] and [SessionRows]
	Index       string        // if set, the fields above hold values of this secondary index instead of keys, and rows come in its order
}

// JSON returns the query handle of the store with the given name. Its error wraps [ErrNoStore].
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
	codec, _ := s.codec.(statestore.Readable)
	if codec == nil {
		return JSONRows{}, fmt.Errorf("%w that can be queried: %q holds an operator's internal state", ErrNoStore, store)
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

// Kind returns the kind of store: "keyvalue", "window", "session" or "list".
func (r JSONRows) Kind() string { return r.codec.Kind() }

// Topology returns the name of the store's topology, or "" if [processor.Topology.AddTopology] did not create it.
func (r JSONRows) Topology() string { return r.source.sub.Topology }

// Retention returns how long windows and sessions are kept, in stream time. It is 0 if rows do not expire.
func (r JSONRows) Retention() time.Duration {
	var ms int64
	switch s := r.codec.(type) {
	case interface {
		Options() statestore.WindowOptions
	}:
		ms = s.Options().Retention
	case interface {
		Options() statestore.SessionOptions
	}:
		ms = s.Options().Retention
	}
	return time.Duration(ms) * time.Millisecond
}

// Serdes returns the names of the key and value encodings.
func (r JSONRows) Serdes() string { return r.codec.Serdes() }

// Get returns the row of the selection's Key. If several rows are selected, as with windows and sessions, it returns
// the last one. ok is false if there is none.
func (r JSONRows) Get(ctx context.Context, which Selection, options ...Option) (row Row[JSONKey, jsontext.Value], ok bool, err error) {
	if r.Kind() != statestore.KindKeyValue || !which.Key.OK || which.Index != "" {
		for row, err := range r.Rows(ctx, which, append(options, Backward(), Limit(1))...) {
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

// Rows yields the selected rows, ordered by key as in [Rows.Range] and then by time.
func (r JSONRows) Rows(ctx context.Context, which Selection, options ...Option) iter.Seq2[Row[JSONKey, jsontext.Value], error] {
	return scan(ctx, r.source, options, func() (wanted, error) { return r.want(which) }, r.decode)
}

// Watch yields the selected rows and then every change to them, until ctx ends.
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
	switch timed := r.Kind() != statestore.KindKeyValue; {
	case !timed && (!which.From.IsZero() || !which.To.IsZero()):
		return w, fmt.Errorf("%w: rows without windows can't be selected by time", ErrInvalidQuery)
	case which.Key.OK && (which.First.OK || which.Last.OK || which.Prefix.OK), which.Prefix.OK && (which.First.OK || which.Last.OK):
		return w, fmt.Errorf("%w: select by only one of key, prefix and key range", ErrInvalidQuery)
	case which.Index != "":
		return r.wantIndexed(which)
	case which.Prefix.OK && timed:
		return w, fmt.Errorf("%w: windows and sessions can't be selected by prefix", ErrInvalidQuery)
	case r.source.shown != nil && (which.First.OK || which.Last.OK):
		return w, fmt.Errorf("%w: the rows of this operator can't be selected by range: select by key or prefix", ErrInvalidQuery)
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
		return nil, fmt.Errorf("%w: %w", ErrInvalidQuery, err)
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
	row.Key.Indexed = r.indexed(key, value)
	if row.Value, err = r.values.ToJSON(value); err != nil {
		err = fmt.Errorf("decode the value of key %s: %w", row.Key.Key, err)
	}
	return row, err
}
