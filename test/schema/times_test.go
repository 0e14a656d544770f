// SPDX-License-Identifier: Apache-2.0

package schema_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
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
	says(t, serdeconv.Lossless(avro.Serde[stats](schema.Memory())).Err, "stats.sum is not exported")
	equal(t, serdeconv.Lossless(avro.Serde[Sale](schema.Memory())).Err, nil)
}

func TestAStoreKeepsWhatAvroLoses(t *testing.T) {
	type Stay struct {
		At    time.Time            `avro:"at"`
		Day   *time.Time           `avro:"day,date"`
		Took  time.Duration        `avro:"took"`
		Tags  []string             `avro:"tags"`
		Photo []byte               `avro:"photo"`
		Seen  map[string]time.Time `avro:"seen"`
	}
	plain := avro.Topic[string, Stay](schema.Memory(), "stays").ValueSerde()
	kept, at := serdeconv.Lossless(plain), time.Unix(1_800_000_000, 123_456_789).In(time.FixedZone("JST", 9*3600))
	show := func(s Stay) string {
		return fmt.Sprintf("%v %v %v %#v %#v %v %v", s.At, s.Day, s.Took, s.Tags, s.Photo, s.Seen, s.Seen == nil)
	}
	for _, want := range []Stay{
		{},
		{Tags: []string{}, Photo: []byte{}, Seen: map[string]time.Time{}},
		{At: at, Day: &at, Took: 1500 * time.Microsecond, Seen: map[string]time.Time{"#nil": at.UTC(), "#exact": at}},
		{At: at.Local(), Day: new(at.UTC().Truncate(time.Second))},
	} {
		equal(t, show(must(kept.Decode(must(kept.Encode(want))))), show(want))
		old := must(plain.Encode(want))
		equal(t, show(must(kept.Decode(old))), show(must(plain.Decode(old))))
	}
}

func TestAStoreAddsNothingToAvroThatLosesNothing(t *testing.T) {
	plain, v := avro.Topic[string, Visit](schema.Memory(), "visits").ValueSerde(), Visit{At: time.UnixMilli(1500).UTC()}
	equal(t, must(serdeconv.Lossless(plain).Encode(v)), must(plain.Encode(v)))
}
