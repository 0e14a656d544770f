// SPDX-License-Identifier: Apache-2.0

// Fraud finds suspicious card payments, by rules that change while it runs. The program names the conditions, and a
// rule combines them: here, three small payments and then a large one, within ten minutes and with no refund between.
//
//	go run ./examples/fraud
//	millrace rules publish card-test 'small{3} -> !refund -> large within 10m skip past last'
//	printf 'c1:{"amount":%s}\n' 1 2 1 900 | millrace produce payments --key-separator :
//	millrace consume suspicious
//
// docs/guide/rules.md continues from here.
package main

import (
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

// An Alert has the rule that matched, and the amounts of the suspicious payments.
type Alert struct {
	Rule    string    `json:"rule"`
	Version int64     `json:"version"`
	Amounts []float64 `json:"amounts"`
}

// The topics, keyed by card.
var (
	Payments   = topic.JSON[string, Payment]("payments")
	Suspicious = topic.JSON[string, Alert]("suspicious")
)

var rules = cep.Rules[Payment]{Topic: "fraud-rules", Conditions: cep.Conditions[Payment]{
	"small":  cep.If(func(p Payment) bool { return p.Amount > 0 && p.Amount < 5 }),
	"large":  cep.If(func(p Payment) bool { return p.Amount > 500 }),
	"refund": cep.If(func(p Payment) bool { return p.Amount < 0 }),
}}

func alert(m cep.Match[Payment]) Alert {
	a := Alert{Rule: m.Pattern(), Version: m.Version()}
	for _, p := range m.All() {
		a.Amounts = append(a.Amounts, p.Amount)
	}
	return a
}

func topology() *processor.Topology {
	t := processor.NewTopology("fraud")
	cep.DetectFrom(kstream.From(t, Payments).GroupByKey(), "cards", rules, alert).To(Suspicious)
	return t
}

func main() { millrace.Main(topology()) }
