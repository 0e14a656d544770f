// SPDX-License-Identifier: Apache-2.0

package upgrade

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/test/upgrade/testdata/94ee7f8/job"
)

// The state of the release goes on under exactly-once, and back.
func TestStateGoesFromOneGuaranteeToTheOther(t *testing.T) {
	want := resultsWith(t, processor.AtLeastOnce)
	if diff := cmp.Diff(want, resultsWith(t, processor.ExactlyOnce)); diff != "" || len(want) == 0 {
		t.Errorf("%d results at least once (-), others exactly once (+):\n%s", len(want), diff)
	}
}

// resultsWith has the program take the last part of its input with a guarantee, and the first part again with that of the
// release.
func resultsWith(t *testing.T, g processor.Guarantee) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	dir := unpack(t, release, "pebble")
	stores := pebble.At(filepath.Join(dir, "state"))
	t.Cleanup(func() { stores.Close() }) // after the program
	r := open(t, dir)
	r.keepTombstones(ctx)
	r.startWith(ctx, stores, g)
	if err := r.Send(ctx, job.Parts-1); err != nil {
		t.Fatal(err)
	}
	if err := r.App.Close(ctx); err != nil {
		t.Fatal(err)
	}
	r.startWith(ctx, stores, processor.AtLeastOnce)
	if err := r.Send(ctx, 0); err != nil {
		t.Fatal(err)
	}
	lines, err := r.Lines(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

func (r *run) startWith(ctx context.Context, stores state.Backend, g processor.Guarantee) {
	r.t.Helper()
	var err error
	r.App, err = processor.Start(ctx, job.Topology(), processor.Config{
		Brokers: r.Broker.Bootstrap(), Dial: r.Broker.Dial, Stores: stores, Guarantee: g, CommitInterval: 50 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		InstanceID: "released",
	})
	if err != nil {
		r.t.Fatal(err)
	}
}
