// SPDX-License-Identifier: Apache-2.0

package query

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/peer"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
)

// Handler serves the requests of the application's other instances, under /peers/. Serve it at the address in
// [processor.Queries].
func Handler(app *processor.App) http.Handler {
	self := instance.Of(app)
	h := &handler{app: self.Engine, token: "Bearer " + self.Peers.Token, upgrades: sync.OnceValue(self.Engine.Plan().Upgrades)}
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+rowsPath, h.rows)
	mux.HandleFunc("POST "+indexPath, h.rows)
	mux.HandleFunc("POST "+standbyPath, h.standbyRows)
	mux.HandleFunc("POST "+aboutPath, h.about)
	mux.HandleFunc("POST "+committedPath, h.committed)
	mux.HandleFunc("POST "+watchedPath, h.watched)
	mux.HandleFunc("POST "+peer.AlivePath, h.alive)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id := h.app.Plan().App; r.Header.Get(peer.AppHeader) != id {
			writeProblem(w, http.StatusServiceUnavailable, fmt.Errorf("this address serves application %q", id))
			return
		}
		if self.Peers.Token != "" && !clientconfig.SameSecret(r.Header.Get("Authorization"), h.token) {
			writeProblem(w, http.StatusUnauthorized, errors.New("the token is missing or wrong"))
			return
		}
		mux.ServeHTTP(w, r)
	})
}

type handler struct {
	app      *engine.App
	token    string
	upgrades func() map[string]int // by store
}

const (
	maxRequestBytes = 8 << 20 // of a request body
	sendBytes       = 32 << 10
	sendTime        = time.Minute // how long a client may take to receive sendBytes
)

// buffers holds response buffers.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// rows serves a rowsRequest.
func (h *handler) rows(w http.ResponseWriter, r *http.Request) {
	h.serveRows(w, r, func(q rowsRequest) (statestore.RawRows, error) {
		if !q.Watched {
			return h.open(q, nil)
		}
		next := changelogs{}
		rows, err := h.open(q, next)
		if text, err := json.Marshal(next); err == nil {
			w.Header().Set(nextHeader, string(text))
		}
		return rows, err
	})
}

// standbyRows serves a rowsRequest from this instance's standbys.
func (h *handler) standbyRows(w http.ResponseWriter, r *http.Request) {
	h.serveRows(w, r, func(q rowsRequest) (statestore.RawRows, error) {
		rows, age, err := scanStandbys(r.Context(), h.app, q)
		w.Header().Set(ageHeader, strconv.FormatInt(int64(age), 10))
		return rows, err
	})
}

// serveRows reads a rowsRequest, and responds with the rows that the given function opens for it.
func (h *handler) serveRows(w http.ResponseWriter, r *http.Request, open func(rowsRequest) (statestore.RawRows, error)) {
	var q rowsRequest
	if !readJSON(w, r, &q) {
		return
	}
	if h.upgrades()[q.Store] > q.Upgrades {
		writeProblem(w, http.StatusConflict, fmt.Errorf("store %q was upgraded by a later version of the program: query an instance of that version", q.Store))
		return
	}
	rows, err := open(q)
	if err != nil {
		status := http.StatusServiceUnavailable
		if isFinal(err) {
			status = http.StatusInternalServerError
		}
		writeProblem(w, status, err)
		return
	}
	defer rows.Close()
	rows = limited(rows, q.Limit)
	buf := buffers.Get().(*[]byte)
	defer buffers.Put(buf)
	out, control := (*buf)[:0], http.NewResponseController(w)
	defer func() { *buf = out }()
	send := func() bool {
		_ = control.SetWriteDeadline(time.Now().Add(sendTime)) // not every server supports deadlines
		_, err := w.Write(out)
		out = out[:0]
		return err == nil
	}
	for rows.Next() {
		if out = appendRow(out, rows); len(out) >= sendBytes && !send() {
			return
		}
	}
	if rows.Err() != nil {
		panic(http.ErrAbortHandler) // the client sees a truncated response
	}
	out = append(out, 0)
	send()
}

func (h *handler) open(q rowsRequest, next changelogs) (statestore.RawRows, error) {
	if q.Scans != nil {
		return &scanned{scans: q.Scans, open: func(partitions []int32, span statestore.Span) (statestore.RawRows, error) {
			return h.open(rowsRequest{Sub: q.Sub, Store: q.Store, Partitions: partitions, Span: span}, nil)
		}}, nil
	}
	var parts []*engine.Part
	for _, p := range q.Partitions {
		part, err := h.app.Part(assign.TaskID{Sub: q.Sub, Partition: p})
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	if q.Keys == nil {
		return scanParts(parts, q.Store, q.Span, next)
	}
	rows := &found{keys: q.Keys}
	for _, part := range parts {
		view, err := part.View(q.Store)
		if err != nil {
			return nil, err
		}
		rows.tasks = append(rows.tasks, localStore{part, view})
	}
	return rows, nil
}

// committed responds once a task has committed its inputs up to the requested offsets.
func (h *handler) committed(w http.ResponseWriter, r *http.Request) {
	var p commitRequest
	if !readJSON(w, r, &p) {
		return
	}
	upTo := offsets{}
	for _, at := range p.UpTo {
		upTo[at.Partition] = at.Offset
	}
	control := http.NewResponseController(w) // no deadlines: the client decides when to give up
	_ = errors.Join(control.SetReadDeadline(time.Time{}), control.SetWriteDeadline(time.Time{}))
	if err := h.app.AwaitCommitted(r.Context(), p.Task, upTo); err != nil {
		writeProblem(w, http.StatusServiceUnavailable, err)
	} else if part, err := h.app.Part(p.Task); err == nil && len(p.UpTo) == 1 {
		w.Header().Set(committedHeader, strconv.FormatInt(part.Committed(p.UpTo[0].Partition), 10))
	}
}

// watched serves the notice that tasks of this instance are being watched. Those tasks then commit early for a while.
func (h *handler) watched(w http.ResponseWriter, r *http.Request) {
	var tasks []assign.TaskID
	if readJSON(w, r, &tasks) {
		h.app.Watch(tasks)
	}
}

// alive responds to a liveness check. The caller is an instance that keeps standbys of this instance's tasks.
func (h *handler) alive(w http.ResponseWriter, r *http.Request) {
	var q peer.Alive
	if readJSON(w, r, &q) {
		q.Answer(r.Context(), w, h.app.MemberID, h.app.Closing())
	}
}

func readJSON(w http.ResponseWriter, r *http.Request, what any) bool {
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequestBytes)).Decode(what); err != nil {
		writeProblem(w, http.StatusBadRequest, err)
		return false
	}
	return true
}

func writeProblem(w http.ResponseWriter, status int, err error) {
	p := problem{Text: err.Error()}
	p.Elsewhere, _ = errors.AsType[*UnavailableError](err)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(p) // the client may have disconnected
}
