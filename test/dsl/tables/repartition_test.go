// SPDX-License-Identifier: Apache-2.0

package tables

import (
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

func TestRepartitionKeepsRecordsWithoutAKey(t *testing.T) {
	for _, shared := range []bool{false, true} {
		top := processor.NewTopology("app")
		s := kstream.From(top, named("in")).SelectKey(func(_, _ string) text { return text{} })
		if shared {
			s.GroupByKey(kstream.Named("r")).Reduce("rows", concat)
		}
		out := topic.Of[text, string]("out")
		s.Repartition("r").To(out)
		d := testdriver.New(t, top)
		d.Pipe(withNulls("in"), change{Key: "k", Value: opt.Some("v")})
		same(t, "records", []processor.Record[text, string]{{Value: "v"}}, d.ReadAll(out))
	}
}
