// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"sync/atomic"
	"time"
)

// A Stage is a part of a request's time in the broker.
type Stage int

// The stages of a request, in order. Wait is the part of the handler's time spent waiting for data, an fsync, replicas
// or a group.
const (
	Queue  Stage = iota // from the first bytes on: reading, and waiting for memory and earlier requests
	Handle              // in the handler, without Wait
	Wait                // in the handler, but waiting
	Write               // sending the response
	Total               // the sum of all stages
	stages
)

// String is the value of the label "stage".
func (s Stage) String() string {
	return [...]string{"queue", "handle", "wait", "write", "total"}[s]
}

// Stages are all stages.
func Stages() []Stage { return []Stage{Queue, Handle, Wait, Write, Total} }

// A Request holds the counters of one API key.
type Request struct {
	Count             atomic.Uint64
	InBytes, OutBytes atomic.Uint64 // frame bytes, including length prefixes
	took              [stages]Histogram
}

// A Timing tracks one request through the broker. It belongs to a connection and is reused for each request.
type Timing struct {
	of                    *Request
	arrived, began, ended time.Time
	waited                time.Duration
	bytes                 int
}

// Arrive starts timing a fully received request, given the arrival time of its first bytes and its size.
func (t *Timing) Arrive(at time.Time, bytes int) { *t = Timing{arrived: at, bytes: bytes} }

// Begin records that the handler starts, and which counters the request goes to.
func (t *Timing) Begin(of *Request) { t.of, t.began = of, time.Now() }

// Waited adds to the handler's waiting time. Use it as: defer t.Waited(time.Now()).
func (t *Timing) Waited(since time.Time) { t.waited += time.Since(since) }

// Parked returns the total waiting time recorded by Waited.
func (t *Timing) Parked() time.Duration { return t.waited }

// End records that the handler is done. If waited is set, the handler's whole time counts as waiting.
func (t *Timing) End(waited bool) {
	t.ended = time.Now()
	if waited {
		t.waited = t.ended.Sub(t.began)
	}
}

// Finish counts the request once its response of the given size has been sent. It does nothing for a request that
// reached no handler.
func (t *Timing) Finish(bytes int) {
	if t.of == nil {
		return
	}
	now, handled := time.Now(), t.ended.Sub(t.began)
	r := t.of
	r.Count.Add(1)
	r.InBytes.Add(uint64(t.bytes))
	r.OutBytes.Add(uint64(bytes))
	r.took[Queue].Observe(t.began.Sub(t.arrived))
	r.took[Handle].Observe(handled - t.waited)
	r.took[Wait].Observe(t.waited)
	r.took[Write].Observe(now.Sub(t.ended))
	r.took[Total].Observe(now.Sub(t.arrived))
	t.of = nil
}

// Took returns the histogram of a stage.
func (r *Request) Took(s Stage) *Histogram { return &r.took[s] }
