// SPDX-License-Identifier: Apache-2.0

// Billing sums each customer's usage. It bills each use once, even if a meter reports it several times.
//
//	go run ./examples/billing
//	alias send='kcat -P -b 127.0.0.1:9092 -X partitioner=murmur2_random -K:'
//	echo 'ann:{"id":"u1","cents":250}' | send -t usage
//	echo 'ann:{"id":"u1","cents":250}' | send -t usage
//	echo 'ann:{"id":"u2","cents":100}' | send -t usage
//	kcat -C -b 127.0.0.1:9092 -t bills -f '%k %s\n'
//
// Duplicates have two causes. First, a meter that gets no response resends its report, and DropDuplicates removes these
// copies. Second, the program reprocesses records after a crash, and exactly-once processing discards the results of
// the first attempt.
package main

import (
	"errors"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// The value types of the topics.
type (
	// A Use is one report from a meter. Its ID is unique per customer.
	Use struct {
		ID    string `json:"id"`
		Cents int64  `json:"cents"`
	}
	// A Bill is a customer's total usage so far.
	Bill struct {
		Uses  int64 `json:"uses"`
		Cents int64 `json:"cents"`
	}
)

// The topics, keyed by customer.
var (
	Usage = topic.JSON[string, Use]("usage")
	Bills = topic.JSON[string, Bill]("bills")
)

// resendFor is how long a meter may send a report again.
const resendFor = 24 * time.Hour

func topology() *processor.Topology {
	t := processor.NewTopology("billing")
	bad := processor.DeadLetter("bad-usage")
	kstream.From(t, Usage).OnError(bad).
		TryMapValues(check).OnError(bad).
		DropDuplicates("billed", resendFor, func(_ string, u Use) string { return u.ID }).OnError(bad).
		GroupByKey().
		Fold("bills", func(b opt.V[Bill], u Use) opt.V[Bill] {
			return opt.Some(Bill{b.Value.Uses + 1, b.Value.Cents + u.Cents})
		}).
		To(Bills)
	return t
}

// check rejects reports without an id, which would all count as duplicates of each other.
func check(u Use) (Use, error) {
	if u.ID == "" {
		return u, errors.New("the use has no id")
	}
	return u, nil
}

func main() {
	// Without MaxAhead, a meter whose clock is a day ahead would advance event time by a day, and DropDuplicates would
	// forget all ids.
	millrace.MainWith(topology(), millrace.Config{Engine: processor.Config{MaxAhead: time.Hour}})
}
