// SPDX-License-Identifier: Apache-2.0

// Abandoned finds carts that were filled but not paid for within half an hour. It looks for the pattern "add items,
// then pay", and reports the partial matches that expire. (examples/carts does the same with a custom processor and a
// timer.)
//
//	go run ./examples/abandoned
//	echo 'ann:{"event":"add","item":"tea"}' | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t shopping -K:
//	kcat -C -b 127.0.0.1:9092 -t abandoned -f '%k %s\n'
package main

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// An Event is one action of a shopper.
type Event struct {
	Event string `json:"event"` // add or pay
	Item  string `json:"item,omitempty"`
}

// The topics, keyed by shopper. The values of Sold and Abandoned are the items in the cart.
var (
	Shopping  = topic.JSON[string, Event]("shopping")
	Sold      = topic.JSON[string, []string]("sold")
	Abandoned = topic.JSON[string, []string]("abandoned")
)

func is(event string) func(Event) bool { return func(e Event) bool { return e.Event == event } }

var sale = cep.Begin("add", is("add")).OneOrMore().Greedy().FollowedBy("pay", is("pay")).
	Within(30 * time.Minute).
	AfterMatch(cep.SkipPastLast)

func items(m cep.Match[Event]) []string {
	var all []string
	for _, e := range m.Of("add") {
		all = append(all, e.Item)
	}
	return all
}

func topology() *processor.Topology {
	t := processor.NewTopology("abandoned")
	sold, abandoned := cep.DetectExpired(kstream.From(t, Shopping).GroupByKey(), "sale", sale, items, items)
	sold.To(Sold)
	abandoned.To(Abandoned)
	return t
}

func main() {
	// SourceIdleness advances event time while there is no input, so that carts still expire.
	millrace.MainWith(topology(), millrace.Config{Engine: processor.Config{SourceIdleness: time.Minute}})
}
