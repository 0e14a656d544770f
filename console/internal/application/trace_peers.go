// SPDX-License-Identifier: Apache-2.0

package application

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/processor"
)

const (
	// peersEvery is how often a trace looks for instances that have joined or left.
	peersEvery = 100 * time.Millisecond
	// reconnectAfter is the wait before an instance is asked again, after its trace has failed.
	reconnectAfter = 500 * time.Millisecond
	// silentAfter is how long an instance may send nothing before it is reported as silent.
	silentAfter = 3 * aliveEvery
	// maxEventBytes bounds an event of another instance. It is far above the limits of a passage.
	maxEventBytes = 64 << 20
)

// awaitGroup waits until the instance knows the other instances. Before that, a trace would seem to cover them all.
func awaitGroup(ctx context.Context, app *processor.App) error {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	for instance.Of(app).Engine.View() == nil {
		if backoff.Sleep(ctx, peersEvery) != nil {
			return errors.New("this instance has not joined the application's group yet, so it does not know the other instances")
		}
	}
	return nil
}

// relayPeers runs a [relay] for each other instance, for as long as that is in the group, until ctx ends. Tasks can
// then move to any instance without leaving the trace.
func relayPeers(ctx context.Context, app *processor.App, keys []string, events *reply.Events) {
	self := instance.Of(app)
	var running sync.WaitGroup
	defer running.Wait()
	relays := map[Where]context.CancelCauseFunc{}
	for {
		present := map[Where]bool{}
		for _, h := range app.Hosts() {
			where := Where{h.Instance, h.QueryAddress}
			if where == whereIs(self) {
				continue
			}
			if present[where] = true; relays[where] == nil {
				relays[where] = (&relay{self: self, where: where, keys: keys, events: events}).start(ctx, &running)
			}
		}
		for where, stop := range relays {
			if !present[where] {
				stop(errLeft)
				delete(relays, where)
			}
		}
		if backoff.Sleep(ctx, peersEvery) != nil {
			return
		}
	}
}

var (
	errLeft   = errors.New("the instance has left the group")
	errSilent = fmt.Errorf("it has sent nothing for %v", silentAfter)
)

// A relay passes the trace of another instance on to the viewer, and reports when that instance is not covered.
type relay struct {
	self   *instance.Instance
	where  Where
	keys   []string
	events *reply.Events
	state  string // as last reported
}

func (r *relay) start(ctx context.Context, running *sync.WaitGroup) context.CancelCauseFunc {
	ctx, stop := context.WithCancelCause(ctx)
	running.Go(func() {
		for ctx.Err() == nil {
			if err := r.follow(ctx); ctx.Err() == nil {
				r.report("silent", err.Error())
				_ = backoff.Sleep(ctx, reconnectAfter) // the loop ends with ctx
			}
		}
		if errors.Is(context.Cause(ctx), errLeft) {
			r.report("left", "")
		}
	})
	return stop
}

// report sends the state of the instance, if that has changed.
func (r *relay) report(state, why string) {
	if state != r.state {
		r.state = state
		_ = r.events.Send("instance", TracedInstance{r.where, state, why}) // the request ends when the viewer has left
	}
}

// follow opens the instance's trace and relays it. It returns why the trace has ended.
func (r *relay) follow(ctx context.Context) error {
	if r.where.Address == "" {
		return errors.New("it has no query address")
	}
	if r.where.Address == r.self.Address {
		return errors.New("it has the same query address as this instance")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(silentAfter, func() { cancel(errSilent) })
	defer watchdog.Stop()
	body, err := r.open(ctx)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer body.Close()
	lines, event := bufio.NewScanner(body), ""
	lines.Buffer(nil, maxEventBytes)
	for lines.Scan() {
		watchdog.Stop() // a slow viewer is not the instance's fault
		if name, ok := bytes.CutPrefix(lines.Bytes(), []byte("event: ")); ok {
			event = string(name)
		} else if data, ok := bytes.CutPrefix(lines.Bytes(), []byte("data: ")); ok {
			if err := r.handle(event, data); err != nil {
				return err
			}
		}
		watchdog.Reset(silentAfter)
	}
	if err = lines.Err(); err == nil || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("it has closed the connection")
	}
	return cmp.Or(context.Cause(ctx), err)
}

func (r *relay) open(ctx context.Context) (io.ReadCloser, error) {
	req, err := request(ctx, r.self.Peers, http.MethodGet, r.where.Address+OwnTracePath+"?"+url.Values{"key": r.keys}.Encode(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := r.self.Peers.HTTP.Do(req)
	if failure, ok := errors.AsType[*url.Error](err); ok {
		return nil, failure.Err // without the URL
	}
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	var why reply.Problem
	if json.UnmarshalRead(io.LimitReader(resp.Body, 64<<10), &why) != nil {
		return nil, fmt.Errorf("it responds with %s", resp.Status)
	}
	return nil, fmt.Errorf("it responds with %s: %s", resp.Status, why.Detail)
}

func (r *relay) handle(event string, data jsontext.Value) error {
	switch event {
	case "begin":
		var begin TraceBegin
		if json.Unmarshal(data, &begin) != nil || begin.Application != r.self.Peers.App {
			return errors.New("another application serves that address")
		}
		r.report("traced", "")
	case "passage", "skipped":
		return r.events.Send(event, data)
	case "problem":
		var why reply.Problem
		if err := json.Unmarshal(data, &why); err != nil {
			return err
		}
		return errors.New(why.Detail)
	}
	return nil
}
