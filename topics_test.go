// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// choosy refuses some records, to a topic that nothing else names.
func choosy() *processor.Topology {
	t := processor.NewTopology("choosy")
	kstream.From(t, topic.Of[string, string]("in")).
		TryMapValues(func(s string) (string, error) {
			if s == "bad" {
				return "", errors.New("not wanted")
			}
			return s, nil
		}).
		OnError(processor.DeadLetter("refused")).
		To(topic.Of[string, string]("out"))
	return t
}

// TestDeadLettersHaveATopic sends a record that a step refuses, on the bundled broker.
func TestDeadLettersHaveATopic(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	in, err := millrace.Start(ctx, choosy(), millrace.Config{Engine: processor.Config{
		Logger: slog.New(slog.DiscardHandler), OnDecodeError: processor.DeadLetter("garbled"),
	}})
	if err != nil {
		t.Fatal(err)
	}
	client, err := in.NewClient(kgo.ConsumeTopics("refused"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, name := range []string{"in", "garbled"} { // the second one is the application's
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: name, Key: []byte("k"), Value: []byte("bad")}).FirstErr(); err != nil {
			t.Fatalf("write to %s: %v", name, err)
		}
	}
	if got := client.PollFetches(ctx).Records(); len(got) != 1 || string(got[0].Value) != "bad" {
		t.Errorf("dead letters: %v; the application: %v", got, in.App.Err())
	}
	if err := in.Close(ctx); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(in.App.Err(), in.Close(ctx)); err != nil || in.App.State() != processor.Closed {
		t.Errorf("after Close: %v, state %v", err, in.App.State())
	}
}

// TestTopicsThatAreWrittenAreLookedForAtTheStart starts an application on brokers where
// its outputs do not exist.
func TestTopicsThatAreWrittenAreLookedForAtTheStart(t *testing.T) {
	for name, creates := range map[string]bool{"brokers create topics": true, "brokers create none": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
			defer cancel()
			quiet := slog.New(slog.DiscardHandler)
			b, err := broker.Open(ctx, broker.Config{Logger: quiet, AutoCreateTopics: creates})
			if err != nil {
				t.Fatal(err)
			}
			defer b.Close()
			findings, err := onlyOut().Preflight(ctx, processor.Config{Brokers: b.Bootstrap(), Dial: b.Dial, Logger: quiet})
			if text := fmt.Sprint(findings); err != nil || !strings.Contains(text, `"refused" does not exist: the application writes to it`) {
				t.Errorf("Preflight: %s, %v", text, err)
			}
			running := make(chan struct{})
			in, err := millrace.Start(ctx, onlyOut(), millrace.Config{Brokers: b.Bootstrap(), Engine: processor.Config{
				Dial: b.Dial, Logger: quiet,
				Listener: func(s processor.State) {
					if s == processor.Running {
						close(running)
					}
				},
			}})
			if err != nil {
				t.Fatal(err)
			}
			defer in.Close(context.Background()) //nolint:errcheck // what it ends with is looked at before
			select {
			case <-running:
			case <-in.App.Done():
			case <-ctx.Done():
				t.Fatalf("it is %v", in.App.State())
			}
			switch err := in.App.Err(); {
			case creates && err != nil:
				t.Errorf("ended with %v", err)
			case !creates && (err == nil || !strings.Contains(err.Error(), `create ["out" "refused"]`)):
				t.Errorf("ended with %v, want the topics that are missing", err)
			}
		})
	}
}

// onlyOut is choosy with a source that need not exist.
func onlyOut() *processor.Topology {
	t := processor.NewTopology("only-out")
	kstream.FromPattern(t, topic.Matching[string, string]("in-.*")).
		OnError(processor.DeadLetter("refused")).
		To(topic.Of[string, string]("out"))
	return t
}
