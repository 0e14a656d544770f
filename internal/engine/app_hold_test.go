// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
)

func TestAHoldCommitsAllWorkAndEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(4)
		a := app(t, c, counting(t, "n"), func(cfg *engine.Config) { cfg.Guarantee, cfg.CommitInterval = engine.AtLeastOnce, time.Hour })
		want := fill(c, 100)
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		err := a.Hold(ctx, func(held engine.Held) {
			if diff := cmp.Diff(want, folded(c, "app-n-changelog")); diff != "" || held.Tasks != 4 || len(held.Here) != 4 {
				t.Errorf("held %+v with the changelog (-want +got):\n%s", held, diff)
			}
			fill(c, 100)
		})
		if n := a.Progress().Records; !errors.Is(err, context.DeadlineExceeded) || n != 100 {
			t.Errorf("Hold = %v after %d records, want the deadline after 100", err, n)
		}
		time.Sleep(time.Second)
		if n := a.Progress().Records; n != 200 {
			t.Errorf("%d records after the hold, want 200", n)
		}
	})
}

func TestAHoldEndsWhenTasksMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster(4)
		a := app(t, c, counting(t, "n"))
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := a.Hold(ctx, func(engine.Held) { app(t, c, counting(t, "n")) }); !errors.Is(err, engine.ErrNotSteady) {
			t.Errorf("Hold = %v, want %v", err, engine.ErrNotSteady)
		}
	})
}
