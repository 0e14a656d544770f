// SPDX-License-Identifier: Apache-2.0

package reply

import (
	"encoding/json/v2"
	"net/http"
	"sync"
	"time"
)

// Events answers with server-sent events, as they come, until it is closed.
type Events struct {
	w       http.ResponseWriter
	control *http.ResponseController

	mu  sync.Mutex
	out []byte
	err error // the reader has gone

	news chan struct{} // receives when out is no longer empty
	stop chan struct{}
	done chan struct{}
}

const (
	// flushEvery is the least time between two writes, but for those of a full buffer.
	flushEvery = 50 * time.Millisecond
	// quietTime is after how long without an event a comment is sent, so that nothing on the way takes the
	// connection for dead.
	quietTime = 15 * time.Second
)

// NewEvents begins the answer. It must be closed.
func NewEvents(w http.ResponseWriter) *Events {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no")
	e := &Events{w: w, control: http.NewResponseController(w), news: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	w.WriteHeader(http.StatusOK)
	_ = e.control.SetReadDeadline(time.Time{}) // which would end the answer
	_ = e.control.Flush()
	go e.run()
	return e
}

// Send sends an event. The error is that the reader has gone, or that v is none of JSON's.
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

// run sends what has come, and comments where nothing comes. In between it does not wake up.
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

// send writes what there is. A reader that is slow holds up the one who sends, and nobody else.
func (e *Events) send() {
	if e.err == nil {
		_ = e.control.SetWriteDeadline(time.Now().Add(sendTime)) // not every server has one
		if _, e.err = e.w.Write(e.out); e.err == nil {
			e.err = e.control.Flush()
		}
	}
	e.out = e.out[:0]
}

// Close sends the rest and ends the answer.
func (e *Events) Close() {
	close(e.stop)
	<-e.done
	e.mu.Lock()
	defer e.mu.Unlock()
	e.send()
}
