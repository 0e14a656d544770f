// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/engine"
)

// A worker writes nothing while its topics are quiet, or while its tasks share another worker. The sleeps are on the clock
// of the bubble.
func TestAWorkerGoesOnAfterTheBrokersHaveForgottenItsProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := bundled(t, broker.Config{TransactionalIDExpiration: 50 * time.Minute, ProducerExpiry: 50 * time.Minute})
		b.create(t, 2, "w-in", "w-out")
		a := (&process{b: b}).start(t, wordcount(t, "w"))
		want := b.fill(t, "w-in", 200)
		b.through(t, "w-out", 200)
		time.Sleep(61 * time.Minute) // the broker looks for such ids once per hour
		for key, n := range b.fill(t, "w-in", 200) {
			want[key] += n
		}
		time.Sleep(time.Minute) // long enough for a restart, and for results that come twice
		if got := b.outputs(t, "w-out"); !maps.Equal(got, want) {
			t.Errorf("the counts are %v, want %v", got, want)
		}
		if restarts := a.Progress().Restarts; (restarts > 0) != (guarantee == engine.ExactlyOnce) {
			t.Errorf("%d restarts under %s", restarts, guarantee)
		}
	})
}
