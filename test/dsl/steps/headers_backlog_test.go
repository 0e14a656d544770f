// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// Short records make a fetch of many pieces, whose headers are decoded into the same memory.
func TestResultsAndDeadLettersOfABacklogHaveTheHeadersOfTheirRecords(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	must, top := (&rig{t: t}).must, processor.NewTopology("app")
	kstream.From(top, topic.Of[string, string]("in")).TryMapValues(func(v string) (string, error) {
		if v[len(v)-1] == '7' {
			return "", errDown
		}
		return v, nil
	}).OnError(processor.DeadLetter("letters")).To(topic.Of[string, string]("out"))
	instance, err := millrace.Start(ctx, top, millrace.Config{Data: t.TempDir(), Partitions: 1, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}})
	must(err)
	defer func() { must(instance.Close(ctx)) }()
	client, err := instance.NewClient(kgo.ConsumeTopics("out", "letters"))
	must(err)
	defer client.Close()
	records := make([]*kgo.Record, 50_000)
	for i := range records {
		v := fmt.Append(nil, i)
		headers := []kgo.RecordHeader{{Key: string(v), Value: v}, {Key: "null"}, {Key: "long", Value: fmt.Appendf(nil, "%100d", i)}}
		records[i] = &kgo.Record{Topic: "in", Key: v, Value: v, Headers: headers[i%3:][:min(i%4, 3-i%3)]}
	}
	must(client.ProduceSync(ctx, records...).FirstErr())
	for left := len(records); left > 0; {
		fetches := client.PollFetches(ctx)
		must(fetches.Err())
		for _, r := range fetches.Records() {
			i, err := strconv.Atoi(string(r.Value))
			must(err)
			got, want := r.Headers, records[i].Headers
			if r.Topic == "letters" {
				got = got[:len(got)-6] // without those of the failure
			}
			if len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
				t.Fatalf("record %d in %s has the headers %q, want %q", i, r.Topic, got, want)
			}
			left--
		}
	}
}
