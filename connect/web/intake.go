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

// heldRequests is how many of the largest requests fit into the memory of a source.
const heldRequests = 8

// An intake checks and divides requests on their own goroutines, and hands them to the task's.
type intake struct {
	Source
	log     *slog.Logger
	local   bool          // it listens on the loopback interface alone
	posts   chan *post    // without a buffer: who has handed a post over gets an outcome
	closed  chan struct{} // the task has ended
	held    atomic.Int64  // bytes of the bodies in memory
	warned  atomic.Int64  // the minute of the last warning
	finders sync.Pool
}

func newIntake(s Source, at net.Addr, log *slog.Logger) *intake {
	return &intake{
		Source: s, log: log, local: isLoopback(at), posts: make(chan *post), closed: make(chan struct{}),
		finders: sync.Pool{New: func() any { return new(finder) }},
	}
}

// A post is the records of one request.
type post struct {
	values, keys [][]byte // there are keys only with a key field
	common       []byte   // the key of records that have none of their own
	headers      connect.Headers
	committed    chan bool // takes the one outcome without blocking
}

func (p *post) key(i int) []byte {
	if p.keys != nil && p.keys[i] != nil {
		return p.keys[i]
	}
	return p.common
}

// A refusal is an answer other than 200.
type refusal struct {
	status int
	reason string
}

func refuse(status int, format string, args ...any) *refusal {
	return &refusal{status, fmt.Sprintf(format, args...)}
}

func (in *intake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	records, refused := 0, in.admit(w.Header(), r)
	if refused == nil {
		records, refused = in.take(w, r)
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(in.Timeout)) // the commit's time is not the client's
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if refused == nil {
		_, _ = fmt.Fprintf(w, "{\"records\":%d}\n", records)
		return
	}
	if minute := time.Now().Unix() / 60; in.warned.Swap(minute) != minute {
		in.log.Warn("rejected a request (logged at most once a minute)", "client", r.RemoteAddr, "status", refused.status, "reason", refused.reason)
	}
	if refused.status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(refused.status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": refused.reason})
}

// admit checks who asks for what. Pages of other sites must not reach the source through a browser.
func (in *intake) admit(answer http.Header, r *http.Request) *refusal {
	guarded, foreign := in.Token != "" || in.User != "", clientconfig.CheckHost(r)
	switch {
	case guarded && !in.knows(r):
		answer.Set("WWW-Authenticate", "Bearer")
		if in.User != "" {
			answer.Set("WWW-Authenticate", `Basic realm="millrace", charset="UTF-8"`)
		}
		return refuse(http.StatusUnauthorized, "the credentials are missing or wrong")
	case !guarded && in.local && foreign != nil:
		return refuse(http.StatusForbidden, "%v, or set a token", foreign)
	case new(http.CrossOriginProtection).Check(r) != nil:
		return refuse(http.StatusForbidden, "pages of other sites can't send records")
	case in.Path != "" && r.URL.Path != in.Path:
		return refuse(http.StatusNotFound, "there is no such path")
	case r.Method != http.MethodPost && r.Method != http.MethodPut:
		answer.Set("Allow", "POST, PUT")
		return refuse(http.StatusMethodNotAllowed, "send records by POST or PUT")
	case r.ContentLength > in.MaxRequestBytes:
		return in.tooLong()
	}
	return nil
}

func (in *intake) knows(r *http.Request) bool {
	if user, password, ok := r.BasicAuth(); ok {
		return in.User != "" && clientconfig.SameSecret(user+":"+password, in.User+":"+in.Password)
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return token != "" && strings.EqualFold(scheme, "Bearer") && clientconfig.SameSecret(token, strings.TrimSpace(in.Token))
}

func (in *intake) tooLong() *refusal {
	return refuse(http.StatusRequestEntityTooLarge, "the body is longer than %d bytes (max.request.bytes)", in.MaxRequestBytes)
}

// take reads a request, and waits until its records are committed.
func (in *intake) take(w http.ResponseWriter, r *http.Request) (records int, _ *refusal) {
	counted := &meter{held: &in.held, most: heldRequests * max(in.MaxRequestBytes, 8<<20)}
	defer counted.release()
	body, refused := in.read(w, r, counted)
	if refused != nil {
		return 0, refused
	}
	p, refused := in.divide(r.Header, body)
	if refused != nil || len(p.values) == 0 {
		return 0, refused
	}
	counted.add(48 * len(p.values)) // two slices for each
	select {
	case in.posts <- p:
		if <-p.committed {
			return len(p.values), nil
		}
	case <-in.closed:
	}
	return 0, refuse(http.StatusServiceUnavailable, "the commit of the records is not confirmed: send them again")
}

func (in *intake) read(w http.ResponseWriter, r *http.Request, counted *meter) (body []byte, _ *refusal) {
	var err error
	from := http.MaxBytesReader(w, r.Body, in.MaxRequestBytes)
	switch encoding := strings.ToLower(r.Header.Get("Content-Encoding")); encoding {
	case "", "identity":
	case "gzip":
		from, err = gzip.NewReader(from)
	default:
		return nil, refuse(http.StatusUnsupportedMediaType, "the Content-Encoding %q is not supported: use gzip or none", encoding)
	}
	if err == nil {
		counted.from = http.MaxBytesReader(w, from, in.MaxRequestBytes)
		body, err = io.ReadAll(counted)
	}
	switch _, tooLong := errors.AsType[*http.MaxBytesError](err); {
	case tooLong:
		return nil, in.tooLong()
	case errors.Is(err, errFull):
		return nil, refuse(http.StatusServiceUnavailable, "%v", err)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, refuse(http.StatusRequestTimeout, "the body has not arrived within %v (request.timeout.ms)", in.Timeout)
	case err != nil:
		return nil, refuse(http.StatusBadRequest, "the body can't be read: %v", err)
	}
	return body, nil
}

// divide makes the records of a body. It refuses those that would fail the transaction of other requests.
func (in *intake) divide(header http.Header, body []byte) (*post, *refusal) {
	values, err := split(formatOf(in.Format, header.Get("Content-Type"), body), body)
	if errors.Is(err, errTooMany) {
		return nil, refuse(http.StatusRequestEntityTooLarge, "%v", err)
	} else if err != nil {
		return nil, refuse(http.StatusBadRequest, "%v", err)
	}
	p, headerBytes := &post{values: values, committed: make(chan bool, 1)}, 0
	if key := header.Get(in.KeyHeader); key != "" {
		p.common = []byte(key)
	}
	for _, name := range in.CopyHeaders {
		for _, value := range header.Values(name) {
			p.headers = append(p.headers, connect.Header{Key: name, Value: []byte(value)})
			headerBytes += len(name) + len(value) + 8
		}
	}
	f := in.finders.Get().(*finder)
	defer in.finders.Put(f)
	for i, value := range values {
		if in.KeyField != "" {
			p.keys = append(p.keys, f.text(value, in.KeyField))
		}
		if size := len(p.key(i)) + len(value) + headerBytes; size > in.MaxRecordBytes {
			return nil, refuse(http.StatusRequestEntityTooLarge, "record %d has %d bytes, more than %d (max.record.bytes)", i+1, size, in.MaxRecordBytes)
		}
	}
	return p, nil
}

var errFull = errors.New("too much data is waiting for a commit: send the records again")

// A meter charges a request for the bytes that have arrived, so that stalled clients hold no more than they have sent.
type meter struct {
	from       io.Reader
	held       *atomic.Int64 // by all requests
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
