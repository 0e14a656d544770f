// SPDX-License-Identifier: Apache-2.0

package topodiff_test

import (
	"fmt"

	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/topodiff"
	"github.com/millrace/millrace/topic"
)

func ExampleCompare() {
	describe := func(store string) *processor.Description {
		t := processor.NewTopology("shop")
		ktable.From(t, store, topic.Of[string, string]("customers"))
		d, _ := t.Describe()
		return d
	}
	report := topodiff.Compare(describe("customers"), describe("clients"))
	for _, it := range report.Items {
		fmt.Printf("%s %s: %s\n", it.Kind, it.Name, it.Fate)
	}
	fmt.Println("loses:", report.Loses)
	// Output:
	// store clients: new
	// store customers: left behind
	// input customers: kept
	// loses: true
}

func ExampleCheck() {
	t := processor.NewTopology("shop")
	ktable.From(t, "clients", topic.Of[string, string]("customers"))
	fmt.Println(topodiff.Check("testdata/deployed.json", t))
	// Output:
	// store customers: its rows are no longer used, and results buffered in it are never emitted; if the store was renamed, restore its old name; otherwise delete the topic shop-customers-changelog once you no longer need to roll back
}
