// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
)

func TestRecordsThatAPolicyGoesOnWithoutAreInTheDefaultLog(t *testing.T) {
	log, was := &testkit.Log{}, slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(log, nil)))
	defer slog.SetDefault(was)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()

	top := processor.NewTopology("app")
	kstream.From(top, topic.Of[string, int64]("numbers")).OnError(processor.Skip()).To(topic.Of[string, int64]("out"))
	fails := func(string) (string, error) { return "", errors.New("no such order") }
	kstream.From(top, topic.Of[string, string]("orders")).TryMapValues(fails).OnError(processor.DeadLetter("dead")).To(topic.Of[string, string]("out"))
	unwritable := serde.String
	unwritable.Append = func([]byte, string) ([]byte, error) { return nil, errors.New("no such encoding") }
	kstream.From(top, topic.Of[string, string]("texts")).To(topic.Of[string, string]("out").Values(unwritable))
	i, err := millrace.Start(ctx, top, millrace.Config{Partitions: 1, Engine: processor.Config{OnProduceError: processor.Skip()}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := i.Close(ctx); err != nil {
			t.Error(err)
		}
	}()
	client, err := i.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, in := range []string{"numbers", "orders", "texts"} {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: in, Key: []byte("k"), Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for _, want := range []string{"topic=numbers partition=0 offset=0", "stage=decode", "no such order", "dead_letter=dead", "no such encoding", "stage=produce"} {
		for !strings.Contains(log.String(), want) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				t.Fatalf("the log lacks %q:\n%s", want, log)
			}
		}
	}
}
