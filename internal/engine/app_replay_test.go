// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

// A letter comes to the step that has failed and to those behind it, once, whoever asks, and whatever was restarted.
func TestADeadLetterIsReplayedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(1)
		c.Create("letters", 1, nil)
		c.Create("others", 1, nil)
		var broken atomic.Bool
		broken.Store(true)
		p := defined(t, func(top *processor.Topology) {
			in := kstream.From(top, plain("in"))
			in.To(plain("others"))
			in.MapValues(func(v string) string { return v + "!" }).
				TryMapValues(func(v string) (string, error) {
					if broken.Load() {
						return "", errors.New("the service is down")
					}
					return v + "?", nil
				}).OnError(processor.DeadLetter("letters")).
				To(plain("out"))
		})
		exactly := func(cfg *engine.Config) { cfg.Guarantee = engine.ExactlyOnce }
		a := app(t, c, p, exactly)
		c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("a"), Timestamp: 1})
		c.Append("in", 0, plan.Raw{Key: []byte("k"), Value: []byte("b"), Timestamp: 2})
		time.Sleep(time.Second)
		broken.Store(false)
		letters := kafkaio.Partition{Topic: "letters"}
		offsets := c.Records(letters)
		if len(offsets) != 2 {
			t.Fatalf("%d dead letters, want 2", len(offsets))
		}
		second := offsets[1].Offset
		errs := make(chan error, 2)
		for range 2 { // pressed twice
			go func() { errs <- a.Replay(t.Context(), letters, second) }()
		}
		if got := []error{<-errs, <-errs}; (got[0] == nil) == (got[1] == nil) || !errors.Is(errors.Join(got...), engine.ErrReplayed) {
			t.Errorf("two replays at a time: %v, want one that is done and ErrReplayed", got)
		}
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
		a = app(t, c, p, exactly)
		time.Sleep(time.Second)
		if err := a.Replay(t.Context(), letters, second); !errors.Is(err, engine.ErrReplayed) {
			t.Errorf("after a restart: %v, want ErrReplayed", err)
		}
		if err := a.Replay(t.Context(), letters, offsets[0].Offset); err != nil {
			t.Error(err)
		}
		for _, offset := range []int64{-1, second + 100} {
			if err := a.Replay(t.Context(), letters, offset); !errors.Is(err, engine.ErrNoReplay) {
				t.Errorf("offset %d: %v, want ErrNoReplay", offset, err)
			}
		}
		if diff := cmp.Diff("b!? a!?", valuesOf(c, kafkaio.Partition{Topic: "out"})); diff != "" {
			t.Errorf("behind the step (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff("a b", valuesOf(c, kafkaio.Partition{Topic: "others"})); diff != "" {
			t.Errorf("in another branch (-want +got):\n%s", diff)
		}
		if err := closeApp(a); err != nil {
			t.Fatal(err)
		}
	})
}
