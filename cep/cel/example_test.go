// SPDX-License-Identifier: Apache-2.0

package cel_test

import (
	"fmt"

	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/cep/cel"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

type Payment struct {
	Amount  float64 `json:"amount"`
	Country string  `json:"country"`
}

func ExampleLanguage() {
	payments, alerts := topic.JSON[string, Payment]("payments"), topic.Of[string, string]("alerts")
	t := processor.NewTopology("fraud")
	rules := cep.Rules[Payment]{Topic: "rules", Language: cel.Language[Payment]()}
	cep.DetectFrom(kstream.From(t, payments).GroupByKey(), "cards", rules, func(m cep.Match[Payment]) string {
		return fmt.Sprint(m.Pattern(), ": ", m.Of("small"), " ", m.Of("jump"))
	}).To(alerts)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(topic.JSON[string, cep.Rule]("rules"), processor.Record[string, cep.Rule]{Key: "jump-abroad", Value: cep.Rule{
		Pattern: "small{2} -> jump within 10m",
		Conditions: map[string]string{
			"small": "event.amount < 5",
			"jump":  "event.amount > 100 * match.small.map(p, p.amount).sum() && event.country != match.small.last().country",
		},
	}})
	for i, p := range []Payment{{1, "DE"}, {2.5, "DE"}, {300, "FR"}, {900, "DE"}, {400, "FR"}} {
		d.Pipe(payments, processor.Record[string, Payment]{Key: "c1", Value: p, Timestamp: int64(i) * 1000})
	}
	for _, r := range d.ReadAll(alerts) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// c1 jump-abroad: [{1 DE} {2.5 DE}] [{400 FR}]
}

func ExampleLanguage_mistake() {
	_, err := cel.Language[Payment]()("event.amout > 500")
	fmt.Println(err)
	// Output:
	// column 6: undefined field 'amout': Payment has amount, country
}
