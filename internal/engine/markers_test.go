// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state/pebble"
)

// A new leader writes the marker of a transaction. A position behind it lies beyond the epoch of the last record.
func TestAMarkerOfALaterLeaderIsNotTakenForALogThatWasCut(t *testing.T) {
	for name, end := range map[string]kgo.TransactionEndTry{"with its records": kgo.TryCommit, "without any": kgo.TryAbort} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := copied{dir: t.TempDir(), listen: "127.0.0.1:0"}
			at := b.open(t, "data")
			t.Cleanup(func() { b.stop(t) }) // after the program
			at.create(t, 1, "in", "rows")
			var log logBuffer
			stores := statestore.BackendOf(pebble.At(t.TempDir()))
			t.Cleanup(func() { _ = stores.Close() })
			p := defined(t, func(top *processor.Topology) {
				ktable.GlobalWith(top, "rows", plain("rows"), ktable.AllowRetention())
				kstream.From(top, plain("in")).GroupByKey().Count("n")
			})
			run := func(upTo int64) *engine.App {
				a := (&process{b: at}).start(t, p, log.into, func(cfg *engine.Config) { cfg.Stores, cfg.SourceIdleness = stores, time.Hour }) // the prober then passes what was aborted
				awaitOffset(t, a, upTo)
				return a
			}
			at.fill(t, "in", 1)
			at.fill(t, "rows", 1)
			a := run(1)
			producer := at.client(t, kgo.TransactionalID("p"))
			if err := producer.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			key := []byte("k")
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: key, Value: key}, &kgo.Record{Topic: "rows", Key: key, Value: key}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			b.stop(t)
			b.open(t, "data")
			if err := producer.EndTransaction(t.Context(), end); err != nil {
				t.Fatal(err)
			}
			awaitOffset(t, a, 3)
			if err := closeApp(a); err != nil {
				t.Fatal(err)
			}
			at.fill(t, "in", 1)
			at.fill(t, "rows", 1)
			if run(4); log.count("was truncated") > 0 {
				t.Errorf("the log says:\n%s", &log.buf)
			}
		})
	}
}

// awaitOffset waits until the only task has committed an offset, and the only global table has read up to it.
func awaitOffset(t *testing.T, a *engine.App, offset int64) {
	t.Helper()
	waitFor(t, "the end of both topics", func() bool {
		p := a.Progress()
		return len(p.Tasks) == 1 && len(p.Tasks[0].Inputs) == 1 && p.Tasks[0].Inputs[0].Committed == offset && p.Globals[0].Position == offset
	})
}
