// SPDX-License-Identifier: Apache-2.0

package schema_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/serde/schema"
)

type Visit struct {
	At    time.Time  `avro:"at"`
	Later *time.Time `avro:"later"`
}

const visitInMillis = `{"type":"record","name":"Visit","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}`

func TestDerivedTimesAreMicrosecondsUnlessTheSubjectHasAnotherUnit(t *testing.T) {
	w, at := newWorld(t), time.UnixMicro(1_500_123).UTC()
	w.register("old-value", sr.TypeAvro, visitInMillis)
	reader := avro.Serde[Visit](w.registry)
	for subject, want := range map[string]time.Time{"new": at, "old": at.Truncate(time.Millisecond)} {
		for _, options := range [][]schema.Option{nil, nil, {schema.LookUpOnly()}, {schema.Latest()}} {
			got := must(reader.Decode(must(avro.Topic[string, Visit](w.registry, subject, options...).ValueSerde().Encode(Visit{At: at, Later: &at}))))
			equal(t, []time.Time{got.At, *got.Later}, []time.Time{want, at})
		}
	}
	equal(t, must(w.admin.SubjectVersions(w.ctx, "old-value")), []int{1, 2})
}

func TestATagFixesTheUnitOfATime(t *testing.T) {
	type Visit struct {
		At time.Time `avro:"at,timestamp-millis"`
	}
	w := newWorld(t)
	must(avro.Topic[string, Visit](w.registry, "t").ValueSerde().Encode(Visit{}))
	equal(t, strings.Contains(must(w.admin.SchemaByVersion(w.ctx, "t-value", 1)).Schema.Schema, "timestamp-millis"), true)
}

func TestAStoreRejectsFieldsThatAvroLeavesOut(t *testing.T) {
	type stats struct{ Mean, sum int64 }
	_ = stats{}.sum
	says(t, serde.Lossless(avro.Serde[stats](schema.Memory())).Err, "stats.sum is not exported")
	equal(t, serde.Lossless(avro.Serde[Sale](schema.Memory())).Err, nil)
}
