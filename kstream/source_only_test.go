// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

func TestOnlyDecodesNoValueThatItLeavesOut(t *testing.T) {
	in, out := topic.JSON[string, int64]("in"), topic.Of[string, int64]("out")
	keyOf := func(key string) []byte { b, _ := in.KeySerde().Encode(key); return b }
	notBob := kstream.Only(func(key string, _ processor.Headers) bool { return key != "bob" })
	noHeaders := kstream.Only(func(_ string, h processor.Headers) bool { return len(h) == 0 })
	byValue := kstream.TimeBy(func(r processor.Record[string, int64], _ int64) int64 { return r.Value })
	for name, c := range map[string]struct {
		build      func(top *processor.Topology)
		streamTime int64
	}{
		"alone": {func(top *processor.Topology) { kstream.From(top, in, notBob, noHeaders).To(out) }, 900},
		"beside another source of the topic": {func(top *processor.Topology) {
			kstream.From(top, in, kstream.Only(func(string, processor.Headers) bool { return false })).To(out)
			kstream.From(top, in, notBob, noHeaders).To(out)
		}, 900},
		"with times from values": {func(top *processor.Topology) { kstream.From(top, in, notBob, byValue, noHeaders).To(out) }, 2},
		"with times from values, merged": {func(top *processor.Topology) {
			kstream.FromAll(top, []topic.Topic[string, int64]{in, topic.JSON[string, int64]("more")}, notBob, byValue, noHeaders).To(out)
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			top := processor.NewTopology("app")
			c.build(top)
			d := testdriver.New(t, top)
			for _, r := range []processor.Record[[]byte, []byte]{
				{Key: keyOf("bob"), Value: []byte("no number")},
				{Key: keyOf("ann"), Value: []byte("1")},
				{Key: keyOf("bob")}, // a null
				{Key: keyOf("ann"), Value: []byte("no number"), Headers: []processor.Header{{Key: "other"}}},
				{Key: keyOf("ann"), Value: []byte("2")},
				{Key: keyOf("bob"), Value: []byte("3"), Timestamp: 900},
			} {
				if err := d.PipeBytes("in", r); err != nil {
					t.Fatal(err)
				}
			}
			var got []int64
			for _, r := range d.ReadAll(out) {
				got = append(got, r.Value)
			}
			if at, _ := d.StreamTime("in"); !slices.Equal(got, []int64{1, 2}) || at != c.streamTime || len(d.Dropped()) > 0 {
				t.Errorf("got %v at stream time %d, dropped %v; want [1 2] at %d and no drop", got, at, d.Dropped(), c.streamTime)
			}
			err := d.PipeBytes("in", processor.Record[[]byte, []byte]{Key: keyOf("ann")})
			if err == nil || !strings.Contains(err.Error(), "tombstone") {
				t.Errorf("a wanted null gives %v and the drops %v", err, d.Dropped())
			}
			if d.PipeBytes("in", processor.Record[[]byte, []byte]{Key: keyOf("ann"), Value: []byte("no number")}) == nil {
				t.Error("a wanted value that cannot be decoded is no error")
			}
		})
	}
}
