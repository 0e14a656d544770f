// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
)

func TestSensorsThatFellSilent(t *testing.T) {
	d := testdriver.New(t, topology())
	for _, r := range []struct {
		second          int64
		sensor, reading string
	}{{0, "boiler", "70"}, {1, "pump", "3"}, {40, "boiler", "71"}, {64, "door", "shut"}} {
		d.Pipe(Readings, processor.Record[string, string]{Key: r.sensor, Value: r.reading, Timestamp: r.second * 1000})
	}
	got := d.ReadAll(Silent)
	if len(got) != 1 || got[0].Key != "pump" || got[0].Value != "3" || got[0].Timestamp != 61_000 {
		t.Errorf("got %+v, want the pump's last reading, a minute after it", got)
	}
}
