// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// Whatever the windows, those of a key are in the key's partition, so that they stay in order.
func TestTheWindowsOfAKeyGoToItsPartition(t *testing.T) {
	kinds := map[string]func(*kstream.Grouped[string, string]){
		"tumbling": func(g *kstream.Grouped[string, string]) {
			g.Windowed(window.Tumbling(time.Second)).Count("n").
				To(topic.Of[window.Key[string], int64]("out").Keys(window.TimeKey(serde.String, time.Second)))
		},
		"by the topic's own encoding": func(g *kstream.Grouped[string, string]) {
			g.Windowed(window.Tumbling(time.Second)).Count("n").To(topic.Of[window.Key[string], int64]("out"))
		},
		"sessions": func(g *kstream.Grouped[string, string]) {
			g.Sessions(window.Session(time.Millisecond)).Count("n").
				To(topic.Of[window.SessionKey[string], int64]("out").Keys(window.SessionKeys(serde.String)))
		},
		"count windows": func(g *kstream.Grouped[string, string]) {
			g.CountWindows(window.Count(2)).Count("n").
				To(topic.Of[window.CountKey[string], int64]("out").Keys(window.CountKeys(serde.String)))
		},
	}
	for name, make := range kinds {
		t.Run(name, func(t *testing.T) {
			c := kafkaiotest.New("cluster-1")
			c.Create("in", 1, nil)
			c.Create("out", 4, nil)
			keys := []string{"ada", "bob", "cyd", "dan", "eve"}
			for i := range 100 {
				c.Append("in", 0, plan.Raw{Key: []byte(keys[i%5]), Value: []byte("v"), Timestamp: int64(i) * 1000})
			}
			top := processor.NewTopology("app")
			make(kstream.From(top, topic.Of[string, string]("in")).GroupByKey())
			p, err := plan.GraphOf(top).Build()
			if err != nil {
				t.Fatal(err)
			}
			app(t, c, p)
			committed(t, c)
			n := 0
			for _, key := range keys {
				home := kafkaio.PartitionFor([]byte(key), 4)
				for num := range int32(4) {
					for _, r := range c.Records(kafkaio.Partition{Topic: "out", Num: num}) {
						if bytes.Contains(r.Key, []byte(key)) {
							if n++; num != home {
								t.Fatalf("a window of %s is in partition %d, want %d", key, num, home)
							}
						}
					}
				}
			}
			if n < 50 {
				t.Errorf("%d windows came out", n)
			}
		})
	}
}
