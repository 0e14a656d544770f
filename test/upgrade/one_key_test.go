// SPDX-License-Identifier: Apache-2.0

package upgrade

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

// The release writes NoKey as an empty struct if its encoding is found by type. Topics and stores hold that key, and
// the stores the name of its encoding.
func TestNoKeyOfAnOrdinaryTopicIsStoredAsByTheRelease(t *testing.T) {
	keys := topic.Of[topic.NoKey, string]("t").KeySerde()
	if b, err := keys.Encode(topic.NoKey{}); keys.Name != "msgpack-key({})" || string(b) != "\x90" || err != nil {
		t.Errorf("%s writes %q, %v", keys.Name, b, err)
	}
}

func TestRecordsAreCountedUnderOneNoKey(t *testing.T) {
	shared, named := topic.Of[topic.NoKey, string]("shared"), topic.Of[string, string]("named")
	counts := topic.Of[topic.NoKey, int64]("counts")
	top := processor.NewTopology("totals")
	kstream.From(top, shared).GroupByKey().Count("of-shared").To(counts)
	kstream.From(top, named).SelectKey(func(string, string) topic.NoKey { return topic.NoKey{} }).
		GroupByKey(kstream.Named("all")).Count("of-named").To(counts)
	d := testdriver.New(t, top)
	for range 2 {
		d.Pipe(shared, processor.Record[topic.NoKey, string]{Value: "x"})
		d.Pipe(named, processor.Record[string, string]{Key: "k", Value: "x"})
	}
	var got []int64
	for r, ok := d.Read(counts); ok; r, ok = d.Read(counts) {
		got = append(got, r.Value)
	}
	if !slices.Equal(got, []int64{1, 1, 2, 2}) {
		t.Errorf("counts %v", got)
	}
}
