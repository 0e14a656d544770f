// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// requests counts what clients ask of brokers.
type requests struct{ admin atomic.Int64 }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (r *requests) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.CreateTopics.Int16() || key == kmsg.DescribeConfigs.Int16() {
		r.admin.Add(1)
	}
}

// TestManyTopicsAreSetUpInAFewRequests starts a topology with 300 repartition topics and
// as many changelogs for the first time.
func TestManyTopicsAreSetUpInAFewRequests(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	top := processor.NewTopology("wide")
	in := kstream.From(top, topic.Of[string, string]("in"))
	for i := range 300 {
		in.GroupBy(fmt.Sprint("by", i), func(_, v string) string { return v }).Count(fmt.Sprint("n", i))
	}
	sent, running := &requests{}, make(chan struct{})
	i, err := millrace.Start(ctx, top, millrace.Config{Partitions: 1, Engine: processor.Config{
		Logger: slog.New(slog.DiscardHandler), Client: []kgo.Opt{kgo.WithHooks(sent)},
		Listener: func(s processor.State) {
			if s == processor.Running {
				close(running)
			}
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer i.Close(context.Background()) //nolint:errcheck // what it ends with is looked at before
	select {
	case <-running:
	case <-i.App.Done():
		t.Fatal(i.App.Err())
	case <-ctx.Done():
		t.Fatalf("it is %v", i.App.State())
	}
	if n := sent.admin.Load(); n > 10 {
		t.Errorf("%d requests for 600 topics", n)
	}
}
