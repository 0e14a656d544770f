// SPDX-License-Identifier: Apache-2.0

package agg_test

import (
	"fmt"

	"github.com/millrace/millrace/agg"
)

var orders = []Order{{"tea", 5}, {"cup", 9}, {"tea", 4}}

func product(o Order) string { return o.Product }

func ExampleCount() {
	fmt.Println(aggregate(agg.Count[Order](), orders...))
	// Output: 3
}

func ExampleSum() {
	fmt.Println(aggregate(agg.Sum(Order.Total), orders...))
	// Output: 18
}

func ExampleMin() {
	fmt.Println(aggregate(agg.Min(Order.Total), orders...))
	// Output: 4
}

func ExampleMax() {
	fmt.Println(aggregate(agg.Max(Order.Total), orders...))
	// Output: 9
}

func ExampleFirst() {
	fmt.Println(aggregate(agg.First[Order](), orders...))
	// Output: {tea 5}
}

func ExampleLast() {
	fmt.Println(aggregate(agg.Last[Order](), orders...))
	// Output: {tea 4}
}

func ExampleCollect() {
	fmt.Println(aggregate(agg.Collect[Order](), orders...))
	// Output: [{tea 5} {cup 9} {tea 4}]
}

func ExampleAverage() {
	fmt.Println(aggregate(agg.Average(Order.Total), orders...).Value())
	// Output: 6
}

func ExampleTop() {
	fmt.Println(aggregate(agg.Top(2, Order.Total), orders...).Values())
	// Output: [{cup 9} {tea 5}]
}

func ExampleDistinctCount() {
	fmt.Println(aggregate(agg.DistinctCount(product), orders...).Count())
	// Output: 2
}

func ExampleApproxDistinctCount() {
	fmt.Println(aggregate(agg.ApproxDistinctCount(product), orders...).Count())
	// Output: 2
}

// When the leader is taken out, the third moves up.
func ExampleTopRows() {
	top := agg.TopRows(2, Order.Total)
	ranking := aggregate(top, orders...)
	fmt.Println(ranking.Values())
	fmt.Println(top.Subtract(ranking, Order{"cup", 9}).Values())
	// Output:
	// [{cup 9} {tea 5}]
	// [{tea 5} {tea 4}]
}

func ExampleQuantiles() {
	amounts := aggregate(agg.Quantiles(Order.Total), orders...)
	fmt.Printf("median %.0f, greatest %.0f\n", amounts.Quantile(0.5), amounts.Quantile(1))
	// Output: median 5, greatest 9
}
