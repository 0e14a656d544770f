// SPDX-License-Identifier: Apache-2.0

package connect_test

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

func TestStoppedConnectorsGoOnFromChangedOffsets(t *testing.T) {
	t.Parallel()
	t.Run("bundled", func(t *testing.T) { changeOffsets(t, connecttest.Broker(t)) })
	t.Run("Apache Kafka", func(t *testing.T) {
		testkit.OnlyLong(t)
		changeOffsets(t, connecttest.At(t, kafkatest.Start(t).Addr))
	})
}

func changeOffsets(t *testing.T, b *connecttest.Cluster) {
	ctx, to := t.Context(), newStore()
	w := start(t, b, connect.Config{Plugins: plugins(to)})
	must(t, w.Create(ctx, "in", config{"connector.class": "NumbersConnector", "topic": "numbers", "count": "3"}, connect.Running))
	must(t, w.Create(ctx, "out", config{"connector.class": "test-sink", "topics": "numbers"}, connect.Running))
	gets := func(after string, want ...string) {
		t.Helper()
		must(t, w.Drain(ctx))
		if diff := cmp.Diff(want, to.take()); diff != "" {
			t.Fatalf("rows after %s (-want +got):\n%s", after, diff)
		}
	}
	stopped := func(name string, change func() error) {
		t.Helper()
		must(t, w.SetState(ctx, name, connect.Stopped))
		must(t, change())
		awaitStatus(t, w, name, func(connect.TaskStatus) bool { return false })
		must(t, w.SetState(ctx, name, connect.Running))
	}
	gets("the start", "0:0", "0:1", "0:2")
	if err := w.ResetOffsets(ctx, "in"); !errors.Is(err, connect.ErrNotStopped) {
		t.Errorf("a reset of a running connector gives %v", err)
	}
	if o, err := w.Offsets(ctx, "in"); err != nil || string(o.Source[partOf(0)]) != `{"next":3}` {
		t.Errorf("Offsets = %q, %v", o.Source, err)
	}

	stopped("in", func() error {
		return w.AlterOffsets(ctx, "in", connect.Offsets{Source: map[connect.Part][]byte{partOf(0): []byte(`{"next":2}`)}})
	})
	gets("a change of the source", "0:2")
	stopped("out", func() error { return w.ResetOffsets(ctx, "out") })
	gets("a reset of the sink", "0:0", "0:1", "0:2", "0:2")
	stopped("in", func() error { return w.ResetOffsets(ctx, "in") })
	gets("a reset of the source", "0:0", "0:1", "0:2")
	last := b.Records("numbers")[6]
	stopped("out", func() error {
		return w.AlterOffsets(ctx, "out", connect.Offsets{Sink: map[connect.Partition]int64{last.Origin(): last.Offset}})
	})
	gets("a change of the sink", "0:2")

	must(t, w.Delete(ctx, "in"))
	must(t, w.Close())
	w = start(t, b, connect.Config{Plugins: plugins(to)})
	must(t, w.Create(ctx, "in", config{"connector.class": "test-source", "topic": "numbers", "count": "4"}, connect.Running))
	gets("a new worker and a new source of the same name", "0:3")
}
