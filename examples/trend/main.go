// SPDX-License-Identifier: Apache-2.0

// Trend finds prices that rise: four or more in a row, each above the one before.
//
//	go run ./examples/trend
//	printf 'ACME:%s\n' 10 11 12.5 13 12 | kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -t prices -K:
//	kcat -C -b 127.0.0.1:9092 -t rising -f '%k %s\n'
package main

import (
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/cep"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// The topics, keyed by stock symbol.
var (
	Prices = topic.JSON[string, float64]("prices")
	Rising = topic.JSON[string, []float64]("rising")
)

func price(float64) bool { return true }

// above reports whether p is higher than the last price in the partial match, or is the first price.
func above(p float64, m cep.Match[float64]) bool {
	last, ok := m.Last("rise")
	return !ok || p > last
}

var rising = cep.Begin("rise", price).With(above).AtLeast(4).Consecutive().
	Next("end", price).With(func(p float64, m cep.Match[float64]) bool { return !above(p, m) }).
	Within(time.Hour).
	AfterMatch(cep.SkipPastLast)

func topology() *processor.Topology {
	t := processor.NewTopology("trend")
	cep.Detect(kstream.From(t, Prices).GroupByKey(), "rising", rising, func(m cep.Match[float64]) []float64 { return m.Of("rise") }).To(Rising)
	return t
}

func main() { millrace.Main(topology()) }
