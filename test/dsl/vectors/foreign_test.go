// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	"maps"

	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
)

func init() { maps.Copy(goldenTopologies, goldenForeign) }

// foreignTables are two tables that are joined by the group of the left row, as kind says.
func foreignTables(kind string) func(params) goldenTopology {
	return func(params) goldenTopology {
		t := processor.NewTopology("golden")
		l, r := table(t, "lst", "l"), table(t, "rst", "r")
		if kind == "left" {
			l.LeftJoinForeign("fk", r, group, joinedLeft, ktable.Store("st")).To(outPlain)
		} else {
			l.JoinForeign("fk", r, group, joined, ktable.Store("st")).To(outPlain)
		}
		return goldenTopology{t, map[string]func(*testdriver.Driver) []vectorRow{
			"lst": rows[text, string]("lst"), "rst": rows[text, string]("rst"), "st": rows[text, string]("st"),
		}}
	}
}

var goldenForeign = map[string]func(params) goldenTopology{
	"fk_inner": foreignTables("inner"),
	"fk_left":  foreignTables("left"),
	"fk_inner_keyed_extractor": goldenProgram[string](func(t *processor.Topology) {
		table(t, "lst", "l").JoinForeign("fk", table(t, "rst", "r"), func(k text, v string) text {
			if v == "" {
				return k
			}
			return opt.Some(v[:1])
		}, joined).To(outPlain)
	}),
}
