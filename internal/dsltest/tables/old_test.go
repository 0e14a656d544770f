// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"testing"

	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
)

func TestMapValuesSeesOldValuesOnlyForALaterStep(t *testing.T) {
	for filters, want := range map[bool][]string{false: {"1", "2"}, true: {"1", "2", "1"}} {
		top, seen := processor.NewTopology("app"), []string{}
		table := ktable.From(top, "rows", named("in")).MapValues(func(v string) string {
			seen = append(seen, v)
			return v
		})
		if filters {
			table = table.Filter(even)
		}
		table.To(named("out"))
		d := testdriver.New(t, top, processor.Config{})
		for _, v := range []string{"1", "2"} {
			d.Pipe(withNulls("in"), change{Key: "a", Value: opt.Some(v)})
		}
		same(t, "values", want, seen)
	}
}
