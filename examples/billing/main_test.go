// SPDX-License-Identifier: Apache-2.0

package main

import (
	"maps"
	"testing"
	"time"

	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
)

func TestEachUseIsBilledOnce(t *testing.T) {
	d := testdriver.New(t, topology())
	report := func(hour int64, customer string, u Use) {
		d.Pipe(Usage, processor.Record[string, Use]{Key: customer, Value: u, Timestamp: hour * time.Hour.Milliseconds()})
	}
	report(10, "ann", Use{"u1", 250})
	report(10, "ann", Use{"u1", 250})
	report(11, "bob", Use{"u1", 70}) // the same id, of another customer
	report(12, "ann", Use{"u2", 100})
	report(13, "ann", Use{"", 999})
	report(33, "ann", Use{"u1", 250})

	got := map[string]Bill{}
	for _, r := range d.ReadAll(Bills) {
		got[r.Key] = r.Value
	}
	if want := map[string]Bill{"ann": {2, 350}, "bob": {1, 70}}; !maps.Equal(got, want) {
		t.Errorf("bills = %v, want %v", got, want)
	}
	if n := d.Dropped()["duplicate"]; n != 2 {
		t.Errorf("%d duplicates, want 2", n)
	}
	if _, ok := d.ReadBytes("bad-usage"); !ok {
		t.Error("the use without an id is no dead letter")
	}
}
