// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

// A topic takes less than the link was told: batches are made smaller, in order, and the records
// that are too large, too new or without the key that a compacted topic needs are left out alone.
func TestRecordsThatTheBrokerRefusesAreLeftOutAlone(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		if cfg.ByRecord {
			t.Skip("the client's own way fails whole batches")
		}
		topic := cfg.Group + "-refused"
		k := open(t, cfg)
		create(t, k, topic, 1, map[string]string{
			"max.message.bytes": "20000", "cleanup.policy": "compact", "message.timestamp.after.max.ms": "3600000",
		})
		var mu sync.Mutex
		var got []string
		d := kafkaio.NewDest(topic, 0)
		d.OnReject = func(r kafkaio.Rejected) error {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, fmt.Sprintf("%.3s %v", r.Record.Value, r.TooNew()))
			return nil
		}
		rng := rand.NewChaCha8([32]byte{})
		now := time.Now().UnixMilli()
		l := k.Producer()
		const records = 300
		for i := range records {
			key, at, value := fmt.Appendf(nil, "%d", i), now, make([]byte, 1000)
			switch i {
			case 10, 170:
				value = make([]byte, 30_000)
			case 50, 51:
				at += (24 * time.Hour).Milliseconds()
			case 200, 299:
				key = nil
			}
			_, _ = rng.Read(value) // as large when it is compressed
			copy(value, fmt.Sprintf("%03d", i))
			if err := l.Append(d, key, value, at, nil); err != nil {
				t.Fatal(err)
			}
		}
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		slices.Sort(got)
		if want := "010 false|050 true|051 true|170 false|200 false|299 false"; strings.Join(got, "|") != want {
			t.Errorf("refused are %q, want %s", got, want)
		}
		recs, _ := read(t, k.Read(kafkaio.Partition{Topic: topic}, topicID(t, k, topic), 0, records-6))
		if len(recs) != records-6 || !slices.IsSortedFunc(recs, func(a, b plan.Raw) int { return strings.Compare(string(a.Value[:3]), string(b.Value[:3])) }) {
			t.Errorf("%d records are in the topic, or out of order; want %d", len(recs), records-6)
		}
		if d.Last() != records-7 {
			t.Errorf("the last offset is %d, want %d", d.Last(), records-7)
		}
	})
}
