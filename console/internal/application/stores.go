// SPDX-License-Identifier: Apache-2.0

package application

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/query"
)

// Stores serves the contents of an application's stores.
type Stores struct {
	app            *processor.App
	scans, watches semaphore
	shapes         sync.Map // of *plan.Store to Shape

	mu    sync.Mutex
	known map[string]query.JSONRows
}

// The limits on open requests. They bound memory and disk use, because a scan keeps an old version of each store from
// being freed. So does a watch, while it sends its initial rows.
const (
	maxScans   = 100
	maxWatches = 1000
)

// NewStores returns the store handlers of app.
func NewStores(app *processor.App) *Stores {
	return &Stores{app: app, scans: make(semaphore, maxScans), watches: make(semaphore, maxWatches), known: map[string]query.JSONRows{}}
}

// A Store is a store of the topology.
type Store struct {
	Name   string `json:"name"`
	Kind   string `json:"kind"`            // "keyvalue", "window", "session" or "list"
	Sub    string `json:"subTopology"`     // the sub-topology whose tasks own it
	Global bool   `json:"global,omitzero"` // every instance has a full copy
	Serdes string `json:"encodings"`       // of keys and values
	// Retention is how long windows and sessions are kept, in ms of stream time.
	Retention int64 `json:"retention,omitzero"`
	Asked     bool  `json:"queryable"`
	// Topology is the name of the store's topology, if the application has several.
	Topology string            `json:"topology,omitzero"`
	Indexes  []query.JSONIndex `json:"indexes,omitzero"`
	Shape
}

// List lists all stores.
func (s *Stores) List(w http.ResponseWriter, _ *http.Request) {
	p, all := instance.Of(s.app).Engine.Plan(), []Store{}
	for i, sub := range slices.Concat(p.Subs, p.Globals) {
		for _, def := range sub.Stores {
			st := Store{Name: def.Name, Sub: sub.Name, Topology: sub.Topology, Global: i >= len(p.Subs), Kind: statestore.KindList}
			if rows, err := s.store(def.Name); err == nil {
				st.Kind, st.Asked, st.Retention = rows.Kind(), true, rows.Retention().Milliseconds()
				st.Indexes = rows.Indexes()
				st.Serdes, _, _ = strings.Cut(rows.Serdes(), ",size=")
				st.Serdes, _, _ = strings.Cut(st.Serdes, ",gap=")
				st.Shape = s.shapeOf(sub, def, st.Global)
			}
			all = append(all, st)
		}
	}
	reply.JSON(w, all)
}

func (s *Stores) store(name string) (query.JSONRows, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	rows, ok := s.known[name]
	if ok {
		return rows, nil
	}
	rows, err := query.JSON(s.app, name)
	if err == nil {
		s.known[name] = rows
	}
	return rows, err
}

// A Row is a row of a store.
type Row struct {
	Key       jsontext.Value `json:"key"`
	Window    *Window        `json:"window,omitzero"`
	Value     jsontext.Value `json:"value,omitzero"`
	Timestamp int64          `json:"timestamp"`
	// Indexed has the row's value in each secondary index.
	Indexed map[string]jsontext.Value `json:"indexed,omitzero"`
}

// A Window is the time range of a window or session.
type Window struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

func rowOf(kind string, r query.Row[query.JSONKey, jsontext.Value]) Row {
	row := Row{Key: r.Key.Key, Value: r.Value, Timestamp: r.Timestamp, Indexed: r.Key.Indexed}
	if kind != statestore.KindKeyValue {
		row.Window = &Window{r.Key.Start, r.Key.End}
	}
	return row
}

// A storeQuery holds the parsed parameters of a request to a store.
type storeQuery struct {
	which   query.Selection
	options []query.Option
	limit   int
	timeout time.Duration  // until the first row
	age     *time.Duration // of a result from standbys; nil unless the request accepts one
}

// staleHeader is set if standbys have responded. It holds the age of their rows, in ms.
const staleHeader = "Millrace-Stale-Ms"

// markStale sets staleHeader, if necessary. It must be called after the query has found its first row, or none.
func (q *storeQuery) markStale(w http.ResponseWriter) {
	if q.age != nil && *q.age > 0 {
		w.Header().Set(staleHeader, strconv.FormatInt(q.age.Milliseconds()+1, 10))
	}
}

const (
	defaultTimeout = 10 * time.Second
	defaultLimit   = 1000
)

// Get responds with the row of a key.
func (s *Stores) Get(w http.ResponseWriter, r *http.Request) {
	rows, q, ok := s.read(w, r)
	if !ok {
		return
	}
	if !q.which.Key.OK {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", errors.New("the key is missing: add ?key=...")))
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), q.timeout)
	defer cancel()
	row, found, err := rows.Get(ctx, q.which, q.options...)
	switch q.markStale(w); {
	case err != nil:
		reply.Fail(w, problemOf(err))
	case found:
		reply.JSON(w, rowOf(rows.Kind(), row))
	default:
		reply.Fail(w, reply.NewProblem(http.StatusNotFound, "no-such-key", fmt.Errorf("store %q has no row with key %q", r.PathValue("store"), q.which.Key.Value)))
	}
}

// Rows responds with the selected rows, one per line.
func (s *Stores) Rows(w http.ResponseWriter, r *http.Request) {
	rows, q, ok := s.read(w, r)
	if !ok {
		return
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	// The timeout bounds the wait for the first row, or for an empty result.
	late := time.AfterFunc(q.timeout, func() { cancel(context.DeadlineExceeded) })
	defer late.Stop()
	if !s.scans.acquire(ctx) {
		reply.Fail(w, tooMany(maxScans, "scans"))
		return
	}
	defer s.scans.release()
	q.options = append(q.options, query.Limit(q.limit+1)) // one more row shows that there are more
	var lines *reply.Lines
	for row, err := range rows.Rows(ctx, q.which, q.options...) {
		late.Stop()
		switch {
		case err != nil && lines == nil:
			reply.Fail(w, problemOf(err))
			return
		case err != nil:
			lines.End(problemOf(err))
			return
		case lines == nil:
			q.markStale(w)
			lines = reply.NewLines(w)
		case lines.Rows() == q.limit:
			lines.End(reply.End{End: true, Rows: lines.Rows(), More: true})
			return
		}
		if lines.Add(rowOf(rows.Kind(), row)) != nil {
			return // the client has disconnected
		}
	}
	if lines == nil {
		q.markStale(w)
		lines = reply.NewLines(w)
	}
	lines.End(reply.End{End: true, Rows: lines.Rows()})
}

// Watch sends the selected rows, and then every change, as server-sent events.
func (s *Stores) Watch(w http.ResponseWriter, r *http.Request) {
	rows, q, ok := s.read(w, r)
	if !ok {
		return
	}
	if !s.watches.tryAcquire() {
		reply.Fail(w, tooMany(maxWatches, "watches"))
		return
	}
	defer s.watches.release()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	events := reply.NewEvents(w)
	defer events.Close()
	if events.Send("begin", struct{}{}) != nil {
		return
	}
	q.options = append(q.options, query.CaughtUp(func() { _ = events.Send("caught-up", struct{}{}) }))
	for change, err := range rows.Watch(ctx, q.which, q.options...) {
		event := "row"
		if change.Deleted {
			event = "delete"
		}
		if err != nil {
			_ = events.Send("problem", problemOf(err))
			return
		}
		if events.Send(event, rowOf(rows.Kind(), change.Row)) != nil {
			return
		}
	}
}

// Count responds with the approximate number of rows.
func (s *Stores) Count(w http.ResponseWriter, r *http.Request) {
	rows, q, ok := s.read(w, r)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), q.timeout)
	defer cancel()
	n, err := rows.About(ctx, q.options...)
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	reply.JSON(w, Count{n})
}

// A Count is a number of rows.
type Count struct {
	Rows int64 `json:"rows"`
}

// read finds the store of a request and parses its parameters. On failure it writes an error response and returns
// false.
func (s *Stores) read(w http.ResponseWriter, r *http.Request) (query.JSONRows, storeQuery, bool) {
	rows, err := s.store(r.PathValue("store"))
	if err != nil {
		reply.Fail(w, problemOf(err))
		return rows, storeQuery{}, false
	}
	q, err := parse(r.URL.Query())
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
	}
	return rows, q, err == nil
}

func parse(values url.Values) (q storeQuery, err error) {
	q.timeout, q.limit = defaultTimeout, defaultLimit
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(values)) {
		all := values[name]
		err := errors.New("it is given more than once")
		if len(all) == 1 || name == "after" {
			err = q.set(name, all)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s=%s: %w", name, all[0], err))
		}
	}
	return q, errors.Join(errs...)
}

func (q *storeQuery) set(name string, all []string) (err error) {
	v := all[0]
	switch name {
	case "key":
		q.which.Key = opt.Some(v)
	case "from":
		q.which.First = opt.Some(v)
	case "to":
		q.which.Last = opt.Some(v)
	case "prefix":
		q.which.Prefix = opt.Some(v)
	case "index":
		q.which.Index = v
	case "stale":
		if v == "true" {
			q.age = new(time.Duration)
			q.options = append(q.options, query.Stale(q.age))
		} else if v != "false" {
			err = errors.New("want true or false")
		}
	case "since":
		q.which.From, err = reply.ParseTime(v, time.Now())
	case "until":
		q.which.To, err = reply.ParseTime(v, time.Now())
	case "order":
		if v == "backward" {
			q.options = append(q.options, query.Backward())
		} else if v != "forward" {
			err = errors.New("want forward or backward")
		}
	case "by":
		if v == "encoding" {
			q.options = append(q.options, query.ByEncoding())
		} else if v != "key" {
			err = errors.New("want key or encoding")
		}
	case "after":
		for _, v := range all {
			after, err := parseAfter(v)
			if err != nil {
				return err
			}
			q.options = append(q.options, after)
		}
	case "limit":
		if q.limit, err = strconv.Atoi(v); err != nil || q.limit < 1 {
			err = errors.New("want a number above 0")
		}
	case "timeout":
		if q.timeout, err = time.ParseDuration(v); err != nil || q.timeout <= 0 {
			err = errors.New("want a time such as 5s")
		}
	default:
		err = errors.New("there is no such parameter")
	}
	return err
}

// parseAfter reads TOPIC:PARTITION:OFFSET.
func parseAfter(text string) (query.Option, error) {
	if parts := strings.Split(text, ":"); len(parts) == 3 {
		partition, err := strconv.ParseInt(parts[1], 10, 32)
		offset, err2 := strconv.ParseInt(parts[2], 10, 64)
		if err == nil && err2 == nil {
			return query.After(parts[0], int32(partition), offset), nil
		}
	}
	return nil, errors.New("want TOPIC:PARTITION:OFFSET")
}

func problemOf(err error) reply.Problem {
	_, away := errors.AsType[*query.UnavailableError](err)
	switch {
	case errors.Is(err, query.ErrNoStore):
		return reply.NewProblem(http.StatusNotFound, "no-such-store", err)
	case errors.Is(err, query.ErrBrokenOff), errors.Is(err, query.ErrBehind):
		return reply.NewProblem(http.StatusServiceUnavailable, "broken-off", err)
	case errors.Is(err, query.ErrInvalidQuery):
		return reply.NewProblem(http.StatusBadRequest, "bad-request", err)
	case away, errors.Is(err, query.ErrEnded), errors.Is(err, query.ErrUnreachable):
		return reply.NewProblem(http.StatusServiceUnavailable, "unavailable", err)
	case errors.Is(err, context.DeadlineExceeded):
		return reply.NewProblem(http.StatusGatewayTimeout, "timeout", err)
	}
	return reply.NewProblem(http.StatusBadGateway, "failed", err)
}
