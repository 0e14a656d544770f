// SPDX-License-Identifier: Apache-2.0

package reply

import (
	"encoding/json/v2"
	"net/http"
	"sync"
	"time"
)

// Events writes a response of server-sent events, until it is closed.
type Events struct {
	w       http.ResponseWriter
	control *http.ResponseController

	mu  sync.Mutex
	out []byte
	err error // the first write error: the client has disconnected

	news chan struct{} // signals that out is no longer empty
	stop chan struct{}
	done chan struct{}
}

const (
	// flushEvery is the minimum time between two writes, unless the buffer is full.
	flushEvery = 50 * time.Millisecond
	// quietTime is the idle time after which a comment is sent, so that proxies keep the connection open.
	quietTime = 15 * time.Second
)

// NewEvents starts the response. The result must be closed.
func NewEvents(w http.ResponseWriter) *Events {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no")
	e := &Events{w: w, control: http.NewResponseController(w), news: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	w.WriteHeader(http.StatusOK)
	_ = e.control.SetReadDeadline(time.Time{}) // the server's read timeout would end the response
	_ = e.control.Flush()
	go e.run()
	return e
}

// Send sends an event. It fails if the client has disconnected, or if v cannot be encoded as JSON.
func (e *Events) Send(event string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.out) == 0 {
		select {
		case e.news <- struct{}{}:
		default:
		}
	}
	e.out = append(append(append(append(append(e.out, "event: "...), event...), "\ndata: "...), text...), "\n\n"...)
	if len(e.out) >= sendBytes {
		e.send()
	}
	return e.err
}

// run flushes buffered events, and sends a keep-alive comment when there has been no event for quietTime.
func (e *Events) run() {
	defer close(e.done)
	timer := time.NewTimer(quietTime)
	defer timer.Stop()
	for {
		quiet := false
		select {
		case <-e.stop:
			return
		case <-e.news:
		case <-timer.C:
			quiet = true
		}
		e.mu.Lock()
		if quiet && len(e.out) == 0 {
			e.out = append(e.out, ":\n\n"...)
		}
		if len(e.out) > 0 {
			e.send()
		}
		e.mu.Unlock()
		timer.Reset(flushEvery)
		select {
		case <-e.stop:
			return
		case <-timer.C:
		}
		timer.Reset(quietTime - flushEvery)
	}
}

// send writes the buffered events to the client.
func (e *Events) send() {
	if e.err == nil {
		_ = e.control.SetWriteDeadline(time.Now().Add(sendTime)) // not every server supports deadlines
		if _, e.err = e.w.Write(e.out); e.err == nil {
			e.err = e.control.Flush()
		}
	}
	e.out = e.out[:0]
}

// Close flushes the buffer and ends the response.
func (e *Events) Close() {
	close(e.stop)
	<-e.done
	e.mu.Lock()
	defer e.mu.Unlock()
	e.send()
}
