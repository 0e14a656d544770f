// SPDX-License-Identifier: Apache-2.0

package opensearch_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

const partitions = 3

// A table is changed at random, and tells its changes.
type table struct {
	random *rand.Rand
	big    map[int]string // by key
	want   map[string]string
	n      int
}

func (tb *table) change() (all []*kgo.Record) {
	key := tb.random.IntN(200)
	id, partition := strconv.Itoa(key), int32(key%partitions)
	send := func(value []byte) {
		all = append(all, &kgo.Record{Topic: "table", Partition: partition, Key: []byte(`{"id":` + id + `}`), Value: value})
	}
	tb.n++
	switch dice := tb.random.IntN(400); {
	case dice == 0:
		clear(tb.big)
		clear(tb.want)
		for p := range int32(partitions) {
			all = append(all, &kgo.Record{Topic: "table", Partition: p, Value: []byte(event("t", "null"))})
		}
		return all
	case dice < 60:
		delete(tb.big, key)
		delete(tb.want, id)
		send([]byte(event("d", "null")))
		send(nil)
		return all
	case dice < 250 && tb.big[key] != "":
		send([]byte(event("u", fmt.Sprintf(`{"n":%d}`, tb.n))))
	default:
		tb.big[key] = fmt.Sprint("of ", tb.n)
		send([]byte(event("c", fmt.Sprintf(`{"n":%d,"big":%q}`, tb.n, tb.big[key]))))
	}
	tb.want[id] = fmt.Sprintf(`{"__origin":"table+%d","big":%q,"n":%d}`, partition, tb.big[key], tb.n)
	return all
}

func (s server) indexEqualsTableAfterKills(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts processes")
	}
	rounds := 4
	if testkit.Long() {
		rounds = 8
	}
	tb := &table{random: testkit.Rand(t), big: map[int]string{}, want: map[string]string{}}
	faults := rand.New(rand.NewPCG(tb.random.Uint64(), 0))
	requests := make(chan struct{}, 10) // more are not counted
	front := s.behindProxy(t, func(bulkAction) bool { return faults.IntN(20) == 0 }, func() bool {
		select {
		case requests <- struct{}{}:
		default:
		}
		return faults.IntN(20) == 0
	})
	b := connecttest.Broker(t)
	b.CreateTopic("table", partitions)
	worker := connecttest.Worker(t, b.Addr, map[string]map[string]string{"search": {
		"connector.class": "opensearch", "topics": "table", "url": front, "tasks.max": "2",
		"batch.size": "40", "retry.backoff.ms": "1", "offset.flush.interval.ms": "20",
	}})
	for round := range rounds {
		var changes []*kgo.Record
		for range 600 {
			changes = append(changes, tb.change()...)
		}
		for len(requests) > 0 {
			<-requests
		}
		if err := b.Client().ProduceSync(t.Context(), changes...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		for range 1 + tb.random.IntN(10) { // the changes need at least 15 requests
			<-requests
		}
		if round%6 == 3 {
			s.restart()
		}
		worker.Kill()
		worker.Start()
		connecttest.Await(t, "the index equals the table", func() error {
			got, err := s.documents("table")
			if diff := cmp.Diff(tb.want, got); err == nil && diff != "" {
				return errors.New(diff)
			}
			return err
		})
	}
}
