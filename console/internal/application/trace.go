// SPDX-License-Identifier: Apache-2.0

package application

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/task/keytrace"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// The paths that follow keys through the topology: on all instances, and only on the instance that gets the request.
const (
	TracePath    = "/api/trace"
	OwnTracePath = "/api/instance/trace"
)

const (
	maxTracedKeys = 16
	// traceEvery is how often the buffer of a trace is emptied. With the buffer's size, it bounds the work that a
	// frequent key causes in the tasks.
	traceEvery = 100 * time.Millisecond
	// aliveEvery is how often an instance shows another one that its trace is still open.
	aliveEvery = time.Second
)

// A TraceBegin is the first event of a trace.
type TraceBegin struct {
	Application string       `json:"application"`
	Keys        []string     `json:"keys"`
	Patterns    []PatternRow `json:"patterns"`
}

// A PatternRow names the row of a store that holds the partial matches of a followed key.
type PatternRow struct {
	Store string `json:"store"`
	Key   string `json:"key"`
}

// A Where names the instance that an event of a trace is about.
type Where struct {
	Instance string `json:"instance,omitzero"`
	Address  string `json:"address,omitzero"`
}

// A TracedInstance reports a change in whether a trace covers an instance.
type TracedInstance struct {
	Where
	State string `json:"state"`          // "traced", "silent" or "left"
	Error string `json:"error,omitzero"` // why it is silent
}

// A TracedPassage is a passage with its instance.
type TracedPassage struct {
	Where
	*keytrace.Passage
}

// Skipped reports passages that an instance has discarded, because they came faster than the viewer took them.
type Skipped struct {
	Where
	Count int64 `json:"count"`
}

// Trace returns the handler of [TracePath] or [OwnTracePath]. It sends server-sent events until the client disconnects.
func Trace(app *processor.App, path string) http.HandlerFunc {
	self := instance.Of(app)
	p := self.Engine.Plan()
	var nodes []*plan.Node
	for _, sub := range slices.Concat(p.Subs, p.Globals) {
		nodes = append(nodes, sub.Nodes...)
	}
	return func(w http.ResponseWriter, r *http.Request) {
		keys, err := tracedKeys(r.URL.RawQuery, nodes)
		if err != nil {
			reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
			return
		}
		if path == TracePath {
			if err := awaitGroup(r.Context(), app); err != nil {
				reply.Fail(w, reply.NewProblem(http.StatusServiceUnavailable, "unavailable", err))
				return
			}
		}
		trace, err := self.Engine.Traces().Start(keys, time.Now)
		if err != nil {
			reply.Fail(w, tooMany(keytrace.MaxTraces, "traces"))
			return
		}
		defer trace.Close()
		events := reply.NewEvents(w)
		defer events.Close()
		if events.Send("begin", TraceBegin{p.App, keys, patternRows(p, keys)}) != nil {
			return
		}
		var relays sync.WaitGroup
		defer relays.Wait()
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		if path == TracePath {
			_ = events.Send("instance", TracedInstance{Where: whereIs(self), State: "traced"}) // sendPassages notices a failure
			relays.Go(func() { relayPeers(ctx, app, keys, events) })
		}
		sendPassages(ctx, self, trace, events, path == OwnTracePath)
	}
}

func whereIs(self *instance.Instance) Where { return Where{self.Engine.Instance(), self.Address} }

// patternRows returns a row for each pattern, and for each key that has the type of the pattern's keys.
func patternRows(p *plan.Plan, keys []string) []PatternRow {
	rows := []PatternRow{}
	for _, sub := range p.Subs {
		for _, def := range sub.Stores {
			if def.Shown == nil {
				continue
			}
			for _, key := range keys {
				if _, err := def.Shown.Keys.FromText(key); err == nil {
					rows = append(rows, PatternRow{def.Name, key})
				}
			}
		}
	}
	return rows
}

// tracedKeys returns the keys of a request.
func tracedKeys(query string, nodes []*plan.Node) ([]string, error) {
	values, err := url.ParseQuery(query)
	if err != nil {
		return nil, err
	}
	for name := range values {
		if name != "key" {
			return nil, fmt.Errorf("there is no parameter %q", name)
		}
	}
	keys := values["key"]
	switch {
	case len(keys) == 0:
		return nil, errors.New("the key is missing: add ?key=...")
	case len(keys) > maxTracedKeys:
		return nil, fmt.Errorf("a trace follows at most %d keys, not %d", maxTracedKeys, len(keys))
	}
	for _, key := range keys {
		switch {
		case len(key) > keytrace.MaxKeyBytes:
			return nil, fmt.Errorf("a key may have at most %d bytes, not %d", keytrace.MaxKeyBytes, len(key))
		case !utf8.ValidString(key):
			return nil, fmt.Errorf(`key %q is not UTF-8: write it as {"$bytes":"..."}, in Base64`, key)
		case !keytrace.Accepts(nodes, key):
			return nil, fmt.Errorf("%q is not a value of any key type in the topology: write a key that is not a string as JSON, without its window", key)
		}
	}
	return keys, nil
}

// sendPassages sends what the tasks of this instance report, until ctx or the instance ends, or the client disconnects.
func sendPassages(ctx context.Context, self *instance.Instance, trace *keytrace.Trace, events *reply.Events, toPeer bool) {
	ticker := time.NewTicker(traceEvery)
	defer ticker.Stop()
	where := whereIs(self)
	for ticks, stopped := 0, false; !stopped; ticks++ {
		select {
		case <-ctx.Done():
			return
		case <-self.Engine.Done():
			stopped = true
		case <-ticker.C:
		}
		var err error
		passages, skipped := trace.Take()
		for i := 0; i < len(passages) && err == nil; i++ {
			err = events.Send("passage", TracedPassage{where, passages[i]})
		}
		if err == nil && skipped > 0 {
			err = events.Send("skipped", Skipped{where, skipped})
		}
		if err == nil && toPeer && ticks%int(aliveEvery/traceEvery) == 0 {
			err = events.Send("alive", struct{}{})
		}
		if err != nil {
			return
		}
	}
	_ = events.Send("problem", reply.NewProblem(http.StatusServiceUnavailable, "unavailable", errors.New("the instance has stopped")))
}
