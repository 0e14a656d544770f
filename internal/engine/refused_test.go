// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// One record of ten is dated a day ahead by the program, which topics refuse by default, those of
// dead letters as well: the policy for records that cannot be written meets that one.
func TestARecordThatTheBrokerRefusesMeetsThePolicy(t *testing.T) {
	top := processor.NewTopology("ahead")
	ahead := kstream.TimeBy(func(r processor.Record[string, string], _ int64) int64 {
		if r.Value == "v7" {
			return time.Now().Add(24 * time.Hour).UnixMilli()
		}
		return r.Timestamp
	})
	kstream.From(top, topic.Of[string, string]("in"), ahead).To(topic.Of[string, string]("out"))
	p, err := plan.GraphOf(top).Build()
	if err != nil {
		t.Fatal(err)
	}
	for _, policy := range []plan.Policy{{}, {Action: plan.Skip}, {Action: plan.DeadLetter, Topic: "bad"}} {
		t.Run(fmt.Sprint(policy.Action), func(t *testing.T) {
			b := bundled(t, broker.Config{})
			b.create(t, 1, "in", "out", "bad")
			var recs []*kgo.Record
			for i := range 10 {
				recs = append(recs, &kgo.Record{Topic: "in", Key: []byte("k"), Value: fmt.Appendf(nil, "v%d", i)})
			}
			if err := b.client(t).ProduceSync(t.Context(), recs...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			logs := &logBuffer{}
			a, err := engine.Start(t.Context(), p, engine.Config{
				Guarantee: guarantee,
				Link:      kafkaio.Config{Brokers: []string{b.addr}, Dialer: b.dial}, CommitInterval: 100 * time.Millisecond,
				Policies: plan.Policies{plan.Producing: policy}, Log: slog.New(slog.NewTextHandler(logs, nil)),
			})
			if err != nil {
				t.Fatal(err)
			}
			defer closeApp(a) //nolint:errcheck // what it ends with is looked at before
			if policy.Action == plan.Fail {
				<-a.Done()
				re, ok := errors.AsType[*task.RecordError](a.Err())
				if !ok || re.Stage != plan.Producing || !strings.Contains(re.Error(), `key "k"`) || !strings.Contains(re.Error(), "out-0: INVALID_TIMESTAMP") {
					t.Errorf("the application ends with %v", a.Err())
				}
				return
			}
			waitFor(t, "all committed", func() bool {
				tasks := a.Progress().Tasks
				return len(tasks) == 1 && tasks[0].Inputs[0].Committed == 10
			})
			var got []string
			for _, r := range b.all(t, "out") {
				got = append(got, string(r.Value))
			}
			if want := []string{"v0", "v1", "v2", "v3", "v4", "v5", "v6", "v8", "v9"}; !slices.Equal(got, want) {
				t.Errorf("written are %q, want %q", got, want)
			}
			for drop, n := range a.Progress().Tasks[0].Dropped {
				if drop.Reason != "failed: produce" || n != 1 {
					t.Errorf("dropped are %d for %q", n, drop.Reason)
				}
			}
			letters := b.all(t, "bad")
			if policy.Action == plan.DeadLetter && (len(letters) != 1 || string(letters[0].Value) != "v7" || letters[0].Timestamp.After(time.Now())) {
				t.Errorf("dead letters: %v", letters)
			}
			if logs.count("skipped a record") != 1 || logs.count("dead_letter="+policy.Topic) != 1 {
				t.Errorf("the log does not tell, or not where the record went: %s", &logs.buf)
			}
		})
	}
}
