// SPDX-License-Identifier: Apache-2.0

package latest

import (
	"math/rand/v2"
	"testing"
)

// A hash comes at each time, and is stale a window later. The table has 3 bytes for each hash of a window.
func TestAFullTableTellsNewHashesAndHasNoTimeTooEarly(t *testing.T) {
	const window, limit, batch = 50_000, 150_000, 500
	var table Table
	var hashes []uint64
	rnd, mistaken := rand.New(rand.NewPCG(1, 2)), 0
	for now := range int64(8 * window) {
		if now%batch == 0 && (!table.Reserve(batch, now-window, limit) || table.Bytes() > limit) {
			t.Fatalf("at %d the table has no room, and %d bytes", now, table.Bytes())
		}
		hashes = append(hashes, rnd.Uint64())
		if time, _ := table.Of(hashes[now]); time != Never {
			mistaken++
		}
		table.Raise(hashes[now], now, 1)
		was := now - rnd.Int64N(min(now+1, window))
		if time, note := table.Of(hashes[was]); time < was || note != 0 && time != was {
			t.Fatalf("at %d the hash of %d has the time %d and the note %d", now, was, time, note)
		}
	}
	if mistaken > len(hashes)/20 {
		t.Errorf("%d of %d new hashes had a time", mistaken, len(hashes))
	}
}

func TestAHashOfAnEraCountsUntilItIsStale(t *testing.T) {
	const hash, limit = 7 << 32, 1000
	var table Table
	table.Reserve(20, 0, limit)
	for i := range uint64(20) {
		table.Raise(i<<32, 50, 1)
	}
	if !table.Reserve(40, 0, limit) || table.Newest() != 50 {
		t.Fatalf("the table has no room, or the newest time %d", table.Newest())
	}
	table.Raise(hash, 60, 2)
	for i, want := range []uint32{0, 2} {
		table.Reserve(1, 49+int64(i), limit)
		if time, note := table.Of(hash); time != 60 || note != want {
			t.Errorf("with times up to %d stale, the hash has the time %d and the note %d", 49+i, time, note)
		}
	}
}
