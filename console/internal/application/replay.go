// SPDX-License-Identifier: Apache-2.0

package application

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/processor"
)

// ReplayPath is the endpoint that replays a dead letter: it has the application process a failed record again.
const ReplayPath = "/api/replay"

// A Place is the position of a record.
type Place struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// forwardedHeader marks a request that another instance has forwarded. Such a request is not forwarded again.
const forwardedHeader = "Millrace-Passed-On"

// Replay returns the handler that replays a dead letter. If another instance owns the record's task, the handler
// forwards the request to it.
func Replay(app *processor.App) http.Handler {
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var at Place
		if err := json.UnmarshalRead(http.MaxBytesReader(w, r.Body, 64<<10), &at, json.RejectUnknownMembers(true)); err != nil || at.Topic == "" {
			reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "request", errors.Join(errors.New("want the position of a dead letter as JSON: topic, partition and offset"), err)))
			return
		}
		err := instance.Of(app).Engine.Replay(r.Context(), kafkaio.Partition{Topic: at.Topic, Num: at.Partition}, at.Offset)
		if e, ok := errors.AsType[*engine.ElsewhereError](err); ok && !e.Starting && !e.Restoring && !e.Unsure && r.Header.Get(forwardedHeader) == "" {
			var problem *reply.Problem
			if problem, err = forward(r.Context(), app, e.Task, at); problem != nil {
				reply.Fail(w, *problem)
				return
			}
		}
		if err != nil {
			reply.Fail(w, replayProblem(err))
			return
		}
		reply.JSON(w, at)
	}))
}

func replayProblem(err error) reply.Problem {
	status, name := http.StatusInternalServerError, "replay"
	if _, ok := errors.AsType[*engine.ElsewhereError](err); ok {
		status, name = http.StatusServiceUnavailable, "unavailable"
	}
	switch {
	case errors.Is(err, engine.ErrReplayed):
		status, name = http.StatusConflict, "replayed"
	case errors.Is(err, engine.ErrNoReplay):
		status, name = http.StatusUnprocessableEntity, "no-replay"
	case errors.Is(err, context.DeadlineExceeded):
		status, name = http.StatusGatewayTimeout, "time-out"
	}
	return reply.NewProblem(status, name, err)
}

// forward sends a replay request to the instance that owns a task. It returns the problem in the response, if any.
func forward(ctx context.Context, app *processor.App, id processor.TaskID, at Place) (*reply.Problem, error) {
	hosts := app.Hosts()
	i := slices.IndexFunc(hosts, func(h processor.Host) bool { return h.QueryAddress != "" && slices.Contains(h.Tasks, id) })
	if i < 0 {
		return nil, &engine.ElsewhereError{Task: id}
	}
	text, err := json.Marshal(at)
	if err != nil {
		return nil, err
	}
	client := instance.Of(app).Peers
	req, err := request(ctx, client, http.MethodPost, hosts[i].QueryAddress+ReplayPath, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	req.Header.Set(forwardedHeader, "1")
	resp, err := client.HTTP.Do(req)
	if err != nil {
		return nil, fmt.Errorf("contact the instance that owns task %s: %w", id, err)
	}
	if resp.StatusCode == http.StatusOK {
		return nil, resp.Body.Close()
	}
	var why reply.Problem
	err = json.UnmarshalRead(resp.Body, &why)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return nil, fmt.Errorf("the instance that owns task %s responded with %s", id, resp.Status)
	}
	return &why, nil
}
