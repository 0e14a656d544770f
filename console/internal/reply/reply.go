// SPDX-License-Identifier: Apache-2.0

// Package reply writes the responses of the HTTP API: JSON, JSON lines, server-sent events and errors.
package reply

import (
	"encoding/json/v2"
	"errors"
	"net/http"
	"strconv"
	"time"
)

// A Problem is an error response in the format of RFC 9457.
type Problem struct {
	Type   string `json:"type"` // urn:millrace:NAME
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail,omitzero"`
	// Retryable says that the same request may succeed a little later.
	Retryable bool `json:"retryable,omitzero"`
	// Line is the invalid line of the request's body, from 1.
	Line int `json:"line,omitzero"`
}

// NewProblem converts an error to a Problem.
func NewProblem(status int, name string, err error) Problem {
	return Problem{
		Type: "urn:millrace:" + name, Title: http.StatusText(status), Status: status, Detail: err.Error(),
		Retryable: status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout || status == http.StatusTooManyRequests,
	}
}

// Fail responds with a problem.
func Fail(w http.ResponseWriter, p Problem) {
	w.Header().Set("Content-Type", "application/problem+json")
	if p.Retryable {
		w.Header().Set("Retry-After", "1")
	}
	write(w, p.Status, p)
}

// JSON responds with v as JSON.
func JSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	write(w, http.StatusOK, v)
}

func write(w http.ResponseWriter, status int, v any) {
	text, err := json.Marshal(v)
	if err != nil { // a bug: one of the console's own values cannot be encoded
		status, text = http.StatusInternalServerError, []byte(strconv.Quote(err.Error()))
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	_, _ = w.Write(text) // the client may have disconnected
}

// sendTime is how long a client may take to receive one write.
const sendTime = time.Minute

// Lines writes a response with one JSON value per line. The last line is an [End] or a [Problem]; a response without
// either was truncated.
type Lines struct {
	w   http.ResponseWriter
	out []byte
	n   int
}

// An End is the last line of a complete response.
type End struct {
	End  bool `json:"end"`
	Rows int  `json:"rows"`
	// More means that there are more rows than the request's limit.
	More bool `json:"more,omitzero"`
}

// sendBytes is how much is sent at once.
const sendBytes = 16 << 10

// NewLines starts a response with status 200. Use Fail for errors that occur before the first value.
func NewLines(w http.ResponseWriter) *Lines {
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Cache-Control", "no-store")
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // the server's read timeout would end the response
	return &Lines{w: w}
}

// Add adds a value. It fails if the client has disconnected, or if v cannot be encoded as JSON.
func (l *Lines) Add(v any) error {
	l.n++
	return l.add(v)
}

func (l *Lines) add(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if l.out = append(append(l.out, text...), '\n'); len(l.out) < sendBytes {
		return nil
	}
	return l.send()
}

func (l *Lines) send() error {
	// Not every server supports deadlines.
	_ = http.NewResponseController(l.w).SetWriteDeadline(time.Now().Add(sendTime))
	_, err := l.w.Write(l.out)
	l.out = l.out[:0]
	return err
}

// End writes the final line. Its argument is an End or a Problem.
func (l *Lines) End(last any) {
	if l.add(last) == nil {
		_ = l.send() // the client may have disconnected
	}
}

// Rows returns the number of values added.
func (l *Lines) Rows() int { return l.n }

// ParseTime parses ms since the Unix epoch, an RFC 3339 time, or a duration before now, such as -5m.
func ParseTime(text string, now time.Time) (time.Time, error) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && ms >= 0 {
		return time.UnixMilli(ms), nil
	}
	if d, err := time.ParseDuration(text); err == nil && d <= 0 {
		return now.Add(d), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, errors.New("want ms since the Unix epoch, 2006-01-02T15:04:05Z, or -5m")
	}
	return at, nil
}
