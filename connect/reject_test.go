// SPDX-License-Identifier: Apache-2.0

package connect_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// sifting is a sink whose Write rejects its first record again and again.
type sifting struct {
	durable chan struct{} // closed after the first dead letter
	cutOff  chan error    // gets the error of Write's context when Write returns
}

type sifter struct {
	sifting
	task *connect.Task
}

func (s sifting) Open(_ context.Context, task *connect.Task) (connect.Writer, error) {
	return sifter{s, task}, nil
}

func (s sifter) Write(ctx context.Context, records []connect.Record) error {
	defer func() { s.cutOff <- ctx.Err() }()
	for first := true; ; first = false {
		await, err := s.task.RejectAsync(records[0], errors.New("the target dislikes it"))
		if err != nil {
			return err
		}
		if err := await(); err != nil {
			return err
		}
		if first {
			close(s.durable)
		}
	}
}

func (sifter) Flush(context.Context) error { return nil }
func (sifter) Close() error                { return nil }

func TestASinkThatIsRejectingStopsWithoutBeingCutOffOrFailing(t *testing.T) {
	t.Parallel()
	b, sink := connecttest.Broker(t), sifting{make(chan struct{}), make(chan error, 1)}
	b.Produce(connect.Record{Topic: "words", Value: []byte("bad")})
	var log strings.Builder
	w, err := connect.Start(t.Context(), connect.Config{
		Brokers: []string{b.Addr}, Plugins: connect.Plugins{{Name: "test", Value: sink}}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		Connectors: connectors{"out": {"connector.class": "test", "topics": "words", "errors.deadletterqueue.topic.name": "dead"}},
	})
	must(t, err)
	<-sink.durable
	must(t, w.Close())
	if err := <-sink.cutOff; err != nil {
		t.Errorf("Write has run until its context ended with %v", err)
	}
	if text := log.String(); strings.Contains(text, "failed") || strings.Contains(text, "canceled") {
		t.Errorf("the stop is logged as a failure:\n%s", text)
	}
	if len(b.Records("dead")) == 0 {
		t.Error("the awaited dead letter is missing")
	}
}
