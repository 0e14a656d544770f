// SPDX-License-Identifier: Apache-2.0

package query

import "github.com/millrace/millrace/state"

// An Option changes a single query.
type Option func(*options)

type options struct {
	after      []position
	order      state.Order
	here       bool
	byEncoding bool
	// caughtUp is called when a watch has given the rows that there were.
	caughtUp func()
}

// A position is a record that was written.
type position struct {
	topic     string
	partition int32
	offset    int64
}

func optionsOf(all []Option) *options {
	if len(all) == 0 {
		return &none
	}
	o := &options{}
	for _, set := range all {
		set(o)
	}
	return o
}

var none options

// After has the answer show what a record of a topic has done, at the offset that writing it has returned; also
// where it reaches the table through other topics of the application, as behind a GroupBy or from another of its
// topologies. The query waits for the commit, which comes soon.
func After(topic string, partition int32, offset int64) Option {
	return func(o *options) { o.after = append(o.after, position{topic, partition, offset}) }
}

// CaughtUp has a watch call f when it has given the rows that there were, and before the first change.
func CaughtUp(f func()) Option { return func(o *options) { o.caughtUp = f } }

// Backward gives the rows of a scan in the opposite order.
func Backward() Option { return func(o *options) { o.order = state.Backward } }

// ByEncoding compares and orders keys by their encoded bytes. With it, a Range from the last key of a page continues a
// scan of keys whose encoding has no order, such as structs.
func ByEncoding() Option { return func(o *options) { o.byEncoding = true } }

// Here asks only this instance: a scan gives the rows of its tasks, and a key of another task is an
// [*UnavailableError].
func Here() Option { return func(o *options) { o.here = true } }
