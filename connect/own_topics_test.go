// SPDX-License-Identifier: Apache-2.0

package connect_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

func TestABusyWorkerLeavesItsDeletedTopicsForTheNextToCreate(t *testing.T) {
	t.Parallel()
	creating, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", AutoCreateTopics: true, Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	t.Cleanup(func() { must(t, creating.Close()) })
	b, workers := connecttest.At(t, creating.Addr()), map[string]*connect.Worker{}
	admin := kadm.NewClient(b.Client())
	for group, atLeastOnce := range map[string]bool{"exactly": false, "at-least": true} {
		source := config{"connector.class": "test", "topic": group, "count": "1000000", "pace": "1ms"}
		workers[group] = start(t, b, connect.Config{Group: group, AtLeastOnce: atLeastOnce, Connectors: connectors{"in": source}})
	}
	for group, w := range workers {
		awaitStatus(t, w, "in", func(s connect.TaskStatus) bool { return s.Records > 0 })
		_, err := admin.DeleteTopics(t.Context(), group+"-offsets", group+"-status")
		must(t, err)
	}
	for group, w := range workers {
		<-w.Done()
		if err := w.Err(); err == nil || !strings.Contains(err.Error(), group+"-offsets: it was deleted") {
			t.Errorf("the worker ends with %v", err)
		}
		topics, err := admin.ListTopics(t.Context())
		must(t, err)
		if topics.Has(group+"-offsets") || topics.Has(group+"-status") {
			t.Errorf("a deleted topic of %s is back among %q", group, topics.Names())
			continue
		}
		start(t, b, connect.Config{Group: group})
	}
}
