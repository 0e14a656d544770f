// SPDX-License-Identifier: Apache-2.0

package operators

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A record is one of an input topic.
type record struct {
	key   string
	value int64
	at    int64 // ms since the Unix epoch
}

// A phase is what is sent between two looks at what came of it. The next one begins when
// all of it is processed.
type phase struct {
	clicks  []record // a record a second
	visits  []record // one every three seconds, near a click of the same key
	restart bool     // the application is closed and started again afterwards
}

const second, hour = int64(1000), 3600 * int64(1000)

// spread is as many keys as surely reach all partitions.
const spread = 24

// phases is the input: half of the first clicks, a restart with windows open, the other
// half, two hours without data in which the application is restarted again, more clicks,
// and at last, three hours later, one of each of many keys, by which all partitions learn
// the time.
func phases() []phase {
	start := time.Now().Add(-12 * time.Hour).Truncate(24 * time.Hour).UnixMilli()
	first, second := clicks(start, 0, 150), clicks(start, 150, 300)
	first[3].key = "silent"
	later := clicks(start+2*hour, 300, 400)
	end := make([]record, spread)
	for i := range end {
		end[i] = record{fmt.Sprint("end-", i), int64(400 + i), start + 5*hour}
	}
	return []phase{
		{clicks: first, visits: visits(first), restart: true},
		{clicks: second, visits: visits(second), restart: true},
		{clicks: later, visits: visits(later)},
		{clicks: end, visits: end},
	}
}

func clicks(start int64, from, to int) []record {
	var list []record
	for i := from; i < to; i++ {
		list = append(list, record{fmt.Sprint("user-", i%7), int64(i), start + int64(i)*second})
	}
	return list
}

func visits(clicks []record) []record {
	var list []record
	for i, c := range clicks {
		if i%3 == 0 {
			list = append(list, record{c.key, -c.value, c.at + 400})
		}
	}
	return list
}

// all gives the clicks and the visits of all phases.
func all(phases []phase) (clicks, visits []record) {
	for _, p := range phases {
		clicks, visits = append(clicks, p.clicks...), append(visits, p.visits...)
	}
	return clicks, visits
}

func (r record) to(topic string) *kgo.Record {
	return &kgo.Record{
		Topic: topic, Key: []byte(r.key), Value: binary.BigEndian.AppendUint64(nil, uint64(r.value)), Timestamp: time.UnixMilli(r.at),
	}
}
