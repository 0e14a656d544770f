// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
)

func TestCartsThatAreLeft(t *testing.T) {
	d := testdriver.New(t, topology())
	noon := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	for _, e := range []struct {
		minute  int
		shopper string
		Event
	}{
		{0, "ann", Event{"add", "tea"}},
		{1, "ann", Event{"add", "milk"}},
		{1, "bob", Event{"add", "ink"}},
		{2, "cid", Event{"add", "pen"}},
		{3, "ann", Event{"remove", "tea"}},
		{4, "cid", Event{"pay", ""}},
		{30, "bob", Event{"add", "paper"}},
		{34, "dan", Event{"add", "nails"}}, // over half an hour after ann's last event
	} {
		at := noon.Add(time.Duration(e.minute) * time.Minute)
		d.Pipe(Shopping, processor.Record[string, Event]{Key: e.shopper, Value: e.Event, Timestamp: at.UnixMilli()})
	}
	want := []processor.Record[string, Cart]{{
		Key: "ann", Value: Cart{[]string{"milk"}}, Timestamp: noon.Add(33 * time.Minute).UnixMilli(),
	}}
	if diff := cmp.Diff(want, d.ReadAll(LeftCarts)); diff != "" {
		t.Error(diff)
	}
}
