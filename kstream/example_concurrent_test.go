// SPDX-License-Identifier: Apache-2.0

package kstream_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/topic"
)

func ExampleKStream_MapValuesAsync() {
	orders, addressed := topic.Of[string, string]("orders"), topic.Of[string, string]("addressed")
	t := processor.NewTopology("example")
	kstream.From(t, orders).
		MapValuesAsync(64, func(_ context.Context, customer, order string) (string, error) {
			if customer != "ann" { // a program asks its service here, with the context
				return "", fmt.Errorf("no address of %s", customer)
			}
			return order + " to Oslo", nil
		}, kstream.Timeout(2*time.Second)).
		OnError(processor.Skip().Retry(3, time.Second)).
		To(addressed)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(orders, processor.Record[string, string]{Key: "bob", Value: "ink"})
	d.Pipe(orders, processor.Record[string, string]{Key: "ann", Value: "pencil"})
	for _, r := range d.ReadAll(addressed) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann pencil to Oslo
}

func ExampleKStream_MapValuesParallel() {
	files, digests := topic.Of[string, string]("files"), topic.Of[string, string]("digests")
	t := processor.NewTopology("example")
	kstream.From(t, files).
		MapValuesParallel(8, func(_ context.Context, _, content string) (string, error) {
			return fmt.Sprintf("%.4x", sha256.Sum256([]byte(content))), nil
		}).
		To(digests)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(files, processor.Record[string, string]{Key: "a.txt", Value: "abc"})
	for _, r := range d.ReadAll(digests) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// a.txt ba7816bf
}

func ExampleGrouped_ProcessParallel() {
	entries, chained := topic.Of[string, string]("entries"), topic.Of[string, string]("chained")
	t := processor.NewTopology("example")
	kstream.From(t, entries).
		GroupByKey().
		ProcessParallel(state.KeyValue[string, string]("digests"), 8, func(_ context.Context, _, entry string, last *opt.V[string]) (string, error) {
			digest := fmt.Sprintf("%.4x", sha256.Sum256([]byte(last.Value+entry)))
			*last = opt.Some(digest)
			return digest, nil
		}).
		To(chained)

	var tb testdriver.Panics
	defer tb.Done()
	d := testdriver.New(&tb, t)
	d.Pipe(entries, processor.Record[string, string]{Key: "ann", Value: "abc"})
	d.Pipe(entries, processor.Record[string, string]{Key: "bob", Value: "abc"})
	d.Pipe(entries, processor.Record[string, string]{Key: "ann", Value: "abc"})
	for _, r := range d.ReadAll(chained) {
		fmt.Println(r.Key, r.Value)
	}
	// Output:
	// ann ba7816bf
	// bob ba7816bf
	// ann b45e1a29
}
