// SPDX-License-Identifier: Apache-2.0

package job

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/topic"
)

const (
	// Begin is the time of the input's first records, ms since the Unix epoch.
	Begin int64 = 1_750_000_020_000
	// Parts is the number of parts of the input.
	Parts = 3

	partLength = 60_000 // ms
)

// Part gives a part of the input in steps: one is sent when the one before it has been
// processed, so that joins meet records in the same order in each run.
func Part(part int) [][]*kgo.Record {
	from := Begin + int64(part)*partLength
	var cities, names, clicks, buys, events []*kgo.Record
	for i := range int64(3) {
		key := fmt.Sprintf("user%d", i+int64(part))
		cities = append(cities, record(Cities, key, fmt.Sprintf("city%d.%d", part, i), from+i))
		names = append(names, record(Names, key, fmt.Sprintf("name%d.%d", part, i), from+i))
	}
	for i := range int64(8) {
		clicks = append(clicks, record(Clicks, fmt.Sprintf("user%d", i), fmt.Sprintf("click%d.%d", part, i), from+5_000+i*6_000))
	}
	for i := range int64(4) {
		buys = append(buys, record(Buys, fmt.Sprintf("user%d", i*3), fmt.Sprintf("buy%d.%d", part, i), from+7_001+i*9_000))
	}
	for i := range int64(40) { // of ann one each 3 s, of others rarely; some are up to 7 s late
		key := []string{"ann", "bob", "ann", "cid", "dan", "ann"}[(i*i+i/6)%6]
		late := i % 5 * 1_713
		events = append(events, record(Events, key, 100*int64(part)+i, from+8_000+i*1_300-late))
	}
	steps := [][]*kgo.Record{cities, names, clicks, buys, events}
	if part == Parts-1 { // all windows end, in steps that no retention is shorter than
		for i := range int64(5) {
			at := from + partLength + (i+1)*15*time.Minute.Milliseconds()
			steps = append(steps,
				[]*kgo.Record{record(Clicks, "end", fmt.Sprint("click", i), at)},
				[]*kgo.Record{record(Events, "end", 1_000+i, at)})
		}
	}
	return steps
}

func record[K, V any](to topic.Topic[K, V], key K, value V, at int64) *kgo.Record {
	k, err := to.KeySerde().Encode(key)
	if err != nil {
		panic(err)
	}
	v, err := to.ValueSerde().Encode(value)
	if err != nil {
		panic(err)
	}
	return &kgo.Record{Topic: to.Name(), Key: k, Value: v, Timestamp: time.UnixMilli(at)}
}
