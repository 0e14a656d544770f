// SPDX-License-Identifier: Apache-2.0

package restarts_test

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

func TestDeletionsPassThroughJSON(t *testing.T) {
	rows, changes := topic.JSON[string, opt.V[Part]]("rows"), topic.JSON[string, opt.V[Part]]("changes")
	for name, build := range map[string]func(*processor.Topology){
		"ToTable":     func(top *processor.Topology) { kstream.From(top, rows).ToTable("t").To(changes) },
		"ktable.From": func(top *processor.Topology) { ktable.From(top, "t", rows).To(changes) },
		"FromTable": func(top *processor.Topology) {
			kstream.FromTable(ktable.From(top, "t", topic.JSON[string, *Part]("rows")).MapValues(func(p *Part) Part { return *p })).To(changes)
		},
	} {
		t.Run(name, func(t *testing.T) {
			top := processor.NewTopology("app")
			build(top)
			d := testdriver.New(t, top)
			var got []string
			for i, value := range [][]byte{[]byte(`{"N":1}`), nil, []byte(`{"N":2}`), []byte("null")} {
				if err := d.PipeBytes("rows", processor.Record[[]byte, []byte]{Key: []byte("k"), Value: value, Timestamp: int64(i)}); err != nil {
					t.Fatal(err)
				}
				if r, ok := d.ReadBytes("changes"); ok && r.Value == nil {
					got = append(got, "tombstone")
				} else {
					got = append(got, string(r.Value))
				}
			}
			if want := []string{`{"N":1}`, "tombstone", `{"N":2}`, "tombstone"}; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
