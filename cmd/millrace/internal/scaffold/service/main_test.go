// SPDX-License-Identifier: Apache-2.0

package main

import (
	"maps"
	"testing"

	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

func TestOrdersAreSummedPerCustomer(t *testing.T) {
	top, _ := topology()
	d := testdriver.New(t, top, settings)
	for _, o := range []Order{{"ann", 450}, {"bob", 100}, {"ann", 50}} {
		d.Pipe(Orders, processor.Record[topic.NoKey, Order]{Value: o})
	}
	got := map[string]Total{}
	for _, r := range d.ReadAll(Totals) {
		got[r.Key] = r.Value
	}
	if want := (map[string]Total{"ann": {2, 500}, "bob": {1, 100}}); !maps.Equal(got, want) {
		t.Errorf("totals = %v, want %v", got, want)
	}
}

func TestAMalformedOrderIsKept(t *testing.T) {
	top, _ := topology()
	d := testdriver.New(t, top, settings)
	const bad = `{"customer":"ann","cents":"many"}`
	if err := d.PipeBytes(Orders.Name(), processor.Record[[]byte, []byte]{Value: []byte(bad)}); err != nil {
		t.Fatal(err)
	}
	if kept, _ := d.ReadBytes("bad-orders"); string(kept.Value) != bad {
		t.Errorf("bad-orders has %q, want %q", kept.Value, bad)
	}
}
