// SPDX-License-Identifier: Apache-2.0

// Fraud detects card testing: three small payments followed by a large one, within ten minutes and with no refund in
// between.
//
//	go run ./examples/fraud
//	printf 'c1:{"amount":%s}\n' 1 2 1 900 | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t payments -K:
//	kcat -C -b 127.0.0.1:9092 -t suspicious -f '%k %s\n'
package main

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// A Payment is one card transaction. A refund has a negative amount.
type Payment struct {
	Amount float64 `json:"amount"`
}

// An Alert lists the amounts of the suspicious payments.
type Alert struct {
	Small []float64 `json:"small"`
	Large float64   `json:"large"`
}

// The topics, keyed by card.
var (
	Payments   = topic.JSON[string, Payment]("payments")
	Suspicious = topic.JSON[string, Alert]("suspicious")
)

var triedOut = cep.Begin("small", func(p Payment) bool { return p.Amount > 0 && p.Amount < 5 }).Times(3).
	NotFollowedBy("back", func(p Payment) bool { return p.Amount < 0 }).
	FollowedBy("large", func(p Payment) bool { return p.Amount > 500 }).
	Within(10 * time.Minute).
	AfterMatch(cep.SkipPastLast)

func alert(m cep.Match[Payment]) Alert {
	var a Alert
	for _, p := range m.Of("small") {
		a.Small = append(a.Small, p.Amount)
	}
	large, _ := m.Last("large")
	a.Large = large.Amount
	return a
}

func topology() *processor.Topology {
	t := processor.NewTopology("fraud")
	cep.Detect(kstream.From(t, Payments).GroupByKey(), "tried-out", triedOut, alert).To(Suspicious)
	return t
}

func main() { millrace.Main(topology()) }
