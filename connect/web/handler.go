// SPDX-License-Identifier: Apache-2.0

package web

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// heldRequests limits the memory for request bodies: a source holds at most this many times the maximum request size.
const heldRequests = 8

// A handler serves the requests of an HTTP [Source]. On each request's own goroutine, it validates the request and
// splits the body into records. It then passes the records to the task's goroutine, which commits them.
type handler struct {
	Source
	log     *slog.Logger
	local   bool          // the source listens only on the loopback interface
	posts   chan *post    // unbuffered, so that no post is left unanswered in a buffer
	closed  chan struct{} // closed when the task has ended
	held    atomic.Int64  // bytes of the bodies in memory
	warned  atomic.Int64  // the Unix minute of the last warning
	finders sync.Pool
}

func newHandler(s Source, at net.Addr, log *slog.Logger) *handler {
	return &handler{
		Source: s, log: log, local: isLoopback(at), posts: make(chan *post), closed: make(chan struct{}),
		finders: sync.Pool{New: func() any { return new(finder) }},
	}
}

// A post holds the records of one request.
type post struct {
	values, keys [][]byte // keys is nil without key.field
	common       []byte   // the key of records that have none of their own
	headers      connect.Headers
	committed    chan bool // buffered, so sending the outcome never blocks
}

func (p *post) key(i int) []byte {
	if p.keys != nil && p.keys[i] != nil {
		return p.keys[i]
	}
	return p.common
}

// An httpError is a response other than 200.
type httpError struct {
	status int
	reason string
}

func httpErrorf(status int, format string, args ...any) *httpError {
	return &httpError{status, fmt.Sprintf(format, args...)}
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	records, failure := 0, h.admit(w.Header(), r)
	if failure == nil {
		records, failure = h.ingest(w, r)
	}
	// Restart the write timeout, so that the time spent on the commit does not count against the client.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(h.Timeout))
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if failure == nil {
		_, _ = fmt.Fprintf(w, "{\"records\":%d}\n", records)
		return
	}
	if minute := time.Now().Unix() / 60; h.warned.Swap(minute) != minute {
		h.log.Warn("rejected a request (logged at most once a minute)", "client", r.RemoteAddr, "status", failure.status, "reason", failure.reason)
	}
	if failure.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(failure.status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": failure.reason})
}

// admit checks a request's credentials, origin, path, method and size. The origin check keeps web pages of other sites
// from reaching the source through a user's browser.
func (h *handler) admit(header http.Header, r *http.Request) *httpError {
	guarded, foreign := h.Token != "" || h.User != "", clientconfig.CheckHost(r)
	switch {
	case guarded && !h.authenticated(r):
		header.Set("WWW-Authenticate", "Bearer")
		if h.User != "" {
			header.Set("WWW-Authenticate", `Basic realm="millrace", charset="UTF-8"`)
		}
		return httpErrorf(http.StatusUnauthorized, "the credentials are missing or wrong")
	case !guarded && h.local && foreign != nil:
		return httpErrorf(http.StatusForbidden, "%v, or set a token", foreign)
	case new(http.CrossOriginProtection).Check(r) != nil:
		return httpErrorf(http.StatusForbidden, "pages of other sites can't send records")
	case h.Path != "" && r.URL.Path != h.Path:
		return httpErrorf(http.StatusNotFound, "there is no such path")
	case r.Method != http.MethodPost && r.Method != http.MethodPut:
		header.Set("Allow", "POST, PUT")
		return httpErrorf(http.StatusMethodNotAllowed, "send records by POST or PUT")
	case r.ContentLength > h.MaxRequestBytes:
		return h.tooLong()
	}
	return nil
}

func (h *handler) authenticated(r *http.Request) bool {
	if user, password, ok := r.BasicAuth(); ok {
		return h.User != "" && clientconfig.SameSecret(user+":"+password, h.User+":"+h.Password)
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return token != "" && strings.EqualFold(scheme, "Bearer") && clientconfig.SameSecret(token, strings.TrimSpace(h.Token))
}

func (h *handler) tooLong() *httpError {
	return httpErrorf(http.StatusRequestEntityTooLarge, "the body is longer than %d bytes (max.request.bytes)", h.MaxRequestBytes)
}

// ingest reads a request, and waits until its records are committed.
func (h *handler) ingest(w http.ResponseWriter, r *http.Request) (records int, _ *httpError) {
	counted := &meter{held: &h.held, most: heldRequests * max(h.MaxRequestBytes, 8<<20)}
	defer counted.release()
	body, failure := h.read(w, r, counted)
	if failure != nil {
		return 0, failure
	}
	p, failure := h.splitBody(r.Header, body)
	if failure != nil || len(p.values) == 0 {
		return 0, failure
	}
	counted.add(48 * len(p.values)) // two slice headers per record
	select {
	case h.posts <- p:
		if <-p.committed {
			return len(p.values), nil
		}
	case <-h.closed:
	}
	return 0, httpErrorf(http.StatusServiceUnavailable, "the commit of the records is not confirmed: send them again")
}

func (h *handler) read(w http.ResponseWriter, r *http.Request, counted *meter) (body []byte, _ *httpError) {
	var err error
	from := http.MaxBytesReader(w, r.Body, h.MaxRequestBytes)
	switch encoding := strings.ToLower(r.Header.Get("Content-Encoding")); encoding {
	case "", "identity":
	case "gzip":
		from, err = gzip.NewReader(from)
	default:
		return nil, httpErrorf(http.StatusUnsupportedMediaType, "the Content-Encoding %q is not supported: use gzip or none", encoding)
	}
	if err == nil {
		counted.from = http.MaxBytesReader(w, from, h.MaxRequestBytes)
		body, err = io.ReadAll(counted)
	}
	switch _, tooLong := errors.AsType[*http.MaxBytesError](err); {
	case tooLong:
		return nil, h.tooLong()
	case errors.Is(err, errFull):
		return nil, httpErrorf(http.StatusServiceUnavailable, "%v", err)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, httpErrorf(http.StatusRequestTimeout, "the body has not arrived within %v (request.timeout.ms)", h.Timeout)
	case err != nil:
		return nil, httpErrorf(http.StatusBadRequest, "the body can't be read: %v", err)
	}
	return body, nil
}

// splitBody splits a body into records. It rejects a request with an oversized record here, because that record would
// otherwise fail a transaction that other requests share.
func (h *handler) splitBody(header http.Header, body []byte) (*post, *httpError) {
	values, err := split(formatOf(h.Format, header.Get("Content-Type"), body), body)
	if errors.Is(err, errTooMany) {
		return nil, httpErrorf(http.StatusRequestEntityTooLarge, "%v", err)
	} else if err != nil {
		return nil, httpErrorf(http.StatusBadRequest, "%v", err)
	}
	p, headerBytes := &post{values: values, committed: make(chan bool, 1)}, 0
	if key := header.Get(h.KeyHeader); key != "" {
		p.common = []byte(key)
	}
	for _, name := range h.CopyHeaders {
		for _, value := range header.Values(name) {
			p.headers = append(p.headers, connect.Header{Key: name, Value: []byte(value)})
			headerBytes += len(name) + len(value) + 8
		}
	}
	f := h.finders.Get().(*finder)
	defer h.finders.Put(f)
	for i, value := range values {
		if h.KeyField != "" {
			p.keys = append(p.keys, f.text(value, h.KeyField))
		}
		if size := len(p.key(i)) + len(value) + headerBytes; size > h.MaxRecordBytes {
			return nil, httpErrorf(http.StatusRequestEntityTooLarge, "record %d has %d bytes, more than %d (max.record.bytes)", i+1, size, h.MaxRecordBytes)
		}
	}
	return p, nil
}

var errFull = errors.New("too much data is waiting for a commit: send the records again")

// A meter reads a request's body, and counts the bytes against the memory limit as they arrive. A stalled client
// therefore uses up only as much of the limit as it has really sent.
type meter struct {
	from       io.Reader
	held       *atomic.Int64 // the bytes held by all requests together
	most, mine int64
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.from.Read(p)
	if m.add(n) > m.most {
		return n, errFull
	}
	return n, err
}

func (m *meter) add(bytes int) (held int64) {
	m.mine += int64(bytes)
	return m.held.Add(int64(bytes))
}

func (m *meter) release() { m.held.Add(-m.mine) }
