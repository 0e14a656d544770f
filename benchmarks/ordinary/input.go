// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"encoding/json/v2"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/benchmarks/ordinary/orders"
)

// An event is an order in compact form. All other fields of the order are derived from these.
type event struct {
	time     int64
	id       int32
	customer int32
	cents    int32
	declined bool
}

// generate returns the events of all phases, in the order of event time. Customers are drawn uniformly with a fixed
// seed. No customer has two events in one millisecond, because the engines may order these differently.
func generate(phases []phase, customers int) []event {
	r := rand.New(rand.NewPCG(1, uint64(customers)))
	last := make([]int64, customers)
	var all []event
	for _, p := range phases {
		for i := range p.records {
			at := p.from + int64(i)*(p.to-p.from)/int64(p.records)
			c := r.IntN(customers)
			for last[c] == at {
				c = r.IntN(customers)
			}
			last[c] = at
			all = append(all, event{time: at, id: int32(len(all)), customer: int32(c), cents: 100 + r.Int32N(50_000), declined: r.IntN(5) == 0})
		}
	}
	return all
}

var (
	countries = []string{"DE", "FR", "US", "JP", "BR", "IN", "NO"}
	tiers     = []string{"bronze", "silver", "gold"}
	agents    = []string{
		"Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko Firefox/140.0",
		"Mozilla/5.0 (iPhone; CPU iPhone OS 18_5) AppleWebKit Safari/604.1",
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64) Chrome/138.0.0.0",
	}
)

func customerKey(c int32) string { return "customer-" + strconv.Itoa(int(c)) }

func customerRow(c int32) orders.Customer {
	return orders.Customer{Name: fmt.Sprint("Customer no. ", c), Tier: tiers[c%3], Address: fmt.Sprint(c, " Mill Lane, Riverton")}
}

func (e event) order() orders.Order {
	o := orders.Order{
		ID: "order-" + strconv.Itoa(10_000_000+int(e.id)), Customer: customerKey(e.customer), Product: "product-" + strconv.Itoa(int(e.cents%997)),
		Country: countries[e.customer%7], Status: orders.Paid, Cents: int64(e.cents), Pieces: int(1 + e.cents%5), Agent: agents[e.customer%3],
	}
	if e.declined {
		o.Status = orders.Declined
	}
	return o
}

func (e event) record(topic string) *kgo.Record {
	o := e.order()
	return record(topic, o.ID, o, e.time)
}

func record[V orders.Order | orders.Customer](topic, key string, value V, at int64) *kgo.Record {
	text, _ := json.Marshal(value) // strings and numbers cannot fail
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: text, Timestamp: time.UnixMilli(at)}
}

// tickPrefix begins the customer of a tick. The results of these customers are ignored.
const tickPrefix = "tick-"

// ticks returns one order for each partition, before and after the repartitioning. They advance event time to at in
// every task. Repeating them wakes up Kafka Streams, which looks for closed windows only when a record arrives.
func ticks(topic string, at int64) []*kgo.Record {
	partitioner := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
	all := make([]*kgo.Record, rig.Partitions)
	for i, found := 0, 0; found < len(all); i++ {
		key := tickPrefix + strconv.Itoa(i)
		r := record(topic, key, orders.Order{ID: key, Customer: key, Status: orders.Paid}, at)
		if p := partitioner.Partition(r, len(all)); all[p] == nil {
			all[p] = r
			found++
		}
	}
	return all
}
