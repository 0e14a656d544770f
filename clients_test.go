// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func TestClientsThatAreHandedOutReadCommittedRecords(t *testing.T) {
	t.Parallel()
	top := processor.NewTopology("clients")
	kstream.From(top, topic.Of[string, string]("clients.in")).To(topic.Of[string, string]("clients.out"))
	in, err := millrace.Start(t.Context(), top, millrace.Config{Partitions: 1, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}})
	check(t, err)
	defer func() { check(t, in.Close(t.Context())) }()
	producer, err := in.NewClient(kgo.TransactionalID("p"), kgo.DefaultProduceTopic("clients.in"))
	check(t, err)
	defer producer.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		check(t, producer.BeginTransaction())
		check(t, producer.ProduceSync(t.Context(), kgo.KeyStringRecord("committed", fmt.Sprint(end))).FirstErr())
		check(t, producer.EndTransaction(t.Context(), end))
	}
	for name, open := range map[string]func(...kgo.Opt) (*kgo.Client, error){"Instance": in.NewClient, "App": in.App.NewClient} {
		reader, err := open(kgo.ConsumeTopics("clients.in"))
		check(t, err)
		fetches := reader.PollRecords(t.Context(), 1)
		reader.Close()
		check(t, fetches.Err())
		if got := string(fetches.Records()[0].Value); got != "true" {
			t.Errorf("%s.NewClient reads the record of an aborted transaction", name)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
