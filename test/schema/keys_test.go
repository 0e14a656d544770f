// SPDX-License-Identifier: Apache-2.0

package schema_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde/avro"
	"github.com/millrace/millrace/topic"
)

const javaString, plainString = `{"type":"string","avro.java.string":"String"}`, `"string"`

func keyedBySchema(w *world, name string) topic.Topic[string, row] {
	return topic.JSON[string, row](name).Keys(avro.Serde[string](w.registry))
}

func TestProducersWithDifferentKeyIDsStopAnAggregation(t *testing.T) {
	w := newWorld(t, "in", "out")
	for _, text := range []string{javaString, plainString} {
		id := w.register("in-key", sr.TypeAvro, text).ID
		for key := range byte(20) {
			w.produce(&kgo.Record{Topic: "in", Key: []byte{0, 0, 0, 0, byte(id), 2, 'a' + key}, Value: []byte(`{"n":1}`)})
		}
	}
	top := processor.NewTopology("app")
	kstream.From(top, keyedBySchema(w, "in")).GroupByKey().Reduce("firsts", func(first, _ row) row { return first }).To(plainOut)
	says(t, w.failure(top), "other schema ids", "Repartition")
}

func TestTopicsWithDifferentKeyIDsAreNotJoined(t *testing.T) {
	w := newWorld(t, "in", "rows", "out")
	w.register("in-key", sr.TypeAvro, javaString)
	w.register("rows-key", sr.TypeAvro, plainString)
	top := processor.NewTopology("app")
	table := ktable.From(top, "rows", keyedBySchema(w, "rows"))
	kstream.From(top, keyedBySchema(w, "in")).JoinTable(table, func(_, found row) row { return found }).To(plainOut)
	says(t, w.failure(top), "has schema id 1 in its keys", "has 2")
}
