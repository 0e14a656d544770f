// SPDX-License-Identifier: Apache-2.0

package application

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"net/http"
	"time"

	"github.com/millrace/millrace/console/internal/cluster"
	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/processor"
)

// ReplayPath is the endpoint that replays a dead letter: it has the application process a failed record again.
const ReplayPath = "/api/replay"

// A Replayed is the result of a replay that has been committed.
type Replayed struct {
	cluster.Place
	// Again is the new dead letter, if the record has failed again.
	Again *cluster.Letter `json:"again,omitzero"`
	// Unsure says why it is unknown whether the record has failed again.
	Unsure string `json:"unsure,omitzero"`
}

// outcomeTime bounds each of the two looks at the dead-letter topics, before and after a replay.
const outcomeTime = 10 * time.Second

// forwardedHeader marks a request that another instance has forwarded. Such a request is not forwarded again.
const forwardedHeader = "Millrace-Passed-On"

// Replay returns the handler that replays a dead letter. If another instance owns the record's task, the handler
// forwards the request to it.
func Replay(app *processor.App, letters *cluster.Cluster) http.Handler {
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var at cluster.Place
		if err := json.UnmarshalRead(http.MaxBytesReader(w, r.Body, 64<<10), &at, json.RejectUnknownMembers(true)); err != nil || at.Topic == "" {
			reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "request", errors.Join(errors.New("want the position of a dead letter as JSON: topic, partition and offset"), err)))
			return
		}
		outcome := func() Replayed { return Replayed{Place: at} } // the instance that has forwarded a request looks itself
		if r.Header.Get(forwardedHeader) == "" {
			outcome = watchOutcome(r.Context(), letters, at)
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
		reply.JSON(w, outcome())
	}))
}

// watchOutcome is called before a replay. It returns the function that finds the outcome afterwards.
func watchOutcome(ctx context.Context, letters *cluster.Cluster, at cluster.Place) func() Replayed {
	listing, cancel := context.WithTimeout(ctx, outcomeTime)
	defer cancel()
	before, err := letters.LetterEnds(listing)
	return func() Replayed {
		reading, cancel := context.WithTimeout(ctx, outcomeTime)
		defer cancel()
		result := Replayed{Place: at}
		if err == nil {
			result.Again, err = letters.LetterAgain(reading, at, before)
		}
		if err != nil {
			result.Unsure = err.Error()
		}
		return result
	}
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
func forward(ctx context.Context, app *processor.App, id processor.TaskID, at cluster.Place) (*reply.Problem, error) {
	text, err := json.Marshal(at)
	if err != nil {
		return nil, err
	}
	body, err := askOwner(ctx, app, id, http.MethodPost, ReplayPath, bytes.NewReader(text))
	if e, ok := errors.AsType[*ownerError](err); ok {
		return &e.Problem, nil
	} else if err != nil {
		return nil, err
	}
	return nil, body.Close()
}
