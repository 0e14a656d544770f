// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/golden"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

// TestVectorsUnderExactlyOnce runs the scripts of the vectors on the bundled broker in transactions, and expects the
// results of the test driver, which TestGoldenStreams checks. It leaves out scripts that fail or depend on the time of
// day, and those with global tables, which no transaction covers. The random ones run with MILLRACE_TIER=long.
func TestVectorsUnderExactlyOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	wanted := func(name string) bool {
		return !strings.HasPrefix(name, "query_") && (!strings.Contains(name, "__rand") || testkit.Long())
	}
	golden.Vectors(t, "streams", wanted, func(t *testing.T, v *vector) {
		timed := v.config().EmitInterval > 0
		for _, s := range v.Steps {
			timed = timed || s.Clock != nil
		}
		if timed || v.Error != nil || v.TopologyID == "proc_global_store" || strings.HasPrefix(v.TopologyID, "sg_") {
			t.Skip("needs the test driver")
		}
		t.Parallel()
		build := goldenTopologies[v.TopologyID]
		want, _ := v.play(t, build(v.numbers()), state.Memory())
		for i := range want {
			want[i].AfterStep = 0
		}
		if diff := cmp.Diff(byTopic(sameErrors(want)), byTopic(sameErrors(v.playOnBroker(t, build(v.numbers()).t)))); diff != "" {
			t.Errorf("outputs differ (-test driver +exactly-once):\n%s", diff)
		}
	})
}

// playOnBroker sends each record of the script when all that follows from the one before is committed.
func (v *vector) playOnBroker(t *testing.T, top *processor.Topology) (got []vectorOutput) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cfg := v.config()
	cfg.Guarantee, cfg.CommitInterval, cfg.Logger = processor.ExactlyOnce, time.Millisecond, slog.New(slog.DiscardHandler)
	in, err := millrace.Start(ctx, top, millrace.Config{Partitions: 1, Engine: cfg})
	must(err)
	defer func() { must(in.Close(ctx)) }()
	must(in.CreateTopics(ctx, 1, slices.Collect(maps.Keys(v.Topics))...))
	client, err := in.NewClient(kgo.ProducerLinger(0))
	must(err)
	defer client.Close()
	uncompacted := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("delete")}, {Name: "retention.ms", Value: new("-1")}} // scripts have null keys
	_, err = kadm.NewClient(client).AlterTopicConfigs(ctx, uncompacted, slices.Collect(maps.Keys(v.Topics))...)
	must(err)
	app := instance.Of(in.App).Engine
	tick := time.Tick(time.Millisecond)
	for _, sub := range app.Plan().Subs {
		for app.AwaitCommitted(ctx, assign.TaskID{Sub: sub.Name}, nil) != nil {
			<-tick // the task starts
			must(ctx.Err())
		}
	}
	for i, s := range v.Steps {
		r := v.record(t, i)
		sent := &kgo.Record{Topic: s.Pipe.Topic, Key: r.Key, Value: r.Value, Timestamp: time.UnixMilli(r.Timestamp)}
		for _, h := range r.Headers {
			sent.Headers = append(sent.Headers, kgo.RecordHeader(h))
		}
		must(client.ProduceSync(ctx, sent).FirstErr())
		must(awaitAllCommitted(ctx, app))
	}
	last, outputs := map[string]int64{}, []string{} // a record of the test's own ends each output
	for name, of := range v.Topics {
		if of.Dir == "output" {
			end := &kgo.Record{Topic: name}
			must(client.ProduceSync(ctx, end).FirstErr())
			last[name], outputs = end.Offset, append(outputs, name)
		}
	}
	reader, err := in.NewClient(kgo.ConsumeTopics(outputs...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(10*time.Millisecond))
	must(err)
	defer reader.Close()
	for len(last) > 0 {
		fetches := reader.PollFetches(ctx)
		must(fetches.Err())
		for r := range fetches.RecordsAll() {
			if r.Offset == last[r.Topic] {
				delete(last, r.Topic)
				continue
			}
			read := processor.Record[[]byte, []byte]{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp.UnixMilli()}
			for _, h := range r.Headers {
				read.Headers = append(read.Headers, processor.Header(h))
			}
			got = append(got, v.output(t, r.Topic, read, 0))
		}
	}
	return got
}

// awaitAllCommitted waits until all inputs are committed to their ends, and those ends stay.
func awaitAllCommitted(ctx context.Context, app *engine.App) error {
	reached := map[assign.Partition]int64{}
	for moved := true; moved; {
		moved = false
		for _, sub := range app.Plan().Subs {
			for _, name := range sub.Topics(nil) {
				p := assign.Partition{Topic: name}
				ends, err := app.Ends(ctx, []assign.Partition{p})
				if err == nil && ends[p].Offset > reached[p] {
					moved, reached[p] = true, ends[p].Offset
					err = app.AwaitCommitted(ctx, assign.TaskID{Sub: sub.Name}, map[assign.Partition]int64{p: reached[p]})
				}
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}
