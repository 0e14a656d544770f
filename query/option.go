// SPDX-License-Identifier: Apache-2.0

package query

import "github.com/millrace/millrace/internal/statestore"

// An Option configures a single query.
type Option func(*options)

type options struct {
	after      []position
	order      statestore.Order
	limit      int
	here       bool
	byEncoding bool
	stale      *staleness // nil unless standbys may respond
	// caughtUp is called when a watch has yielded the existing rows.
	caughtUp func()
}

// A position identifies a record in a topic.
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

// After makes the result include the effects of the record at an offset, as returned by the producer (read your
// writes). This also works if the record reaches the table through other topics of the application, such as after a
// GroupBy or from another of its topologies. The query triggers an early commit and waits for it.
func After(topic string, partition int32, offset int64) Option {
	return func(o *options) { o.after = append(o.after, position{topic, partition, offset}) }
}

// CaughtUp makes a watch call f after it has yielded the existing rows and before it yields the first change.
func CaughtUp(f func()) Option { return func(o *options) { o.caughtUp = f } }

// Backward reverses the order of a scan.
func Backward() Option { return func(o *options) { o.order = statestore.Backward } }

// Limit ends a scan after n rows. Prefer it to leaving the loop early, because other instances then send at most n rows
// each. It does not apply to watches. Default: no limit, as with an n below 1.
func Limit(n int) Option { return func(o *options) { o.limit = n } }

// ByEncoding compares and orders keys by their encoded bytes. Use it to page through keys whose encoding does not
// preserve their order, such as structs: a Range from the last key of one page returns the next page.
func ByEncoding() Option { return func(o *options) { o.byEncoding = true } }

// Here restricts a query to this instance. A scan yields only the rows of local tasks, and looking up a key of another
// task returns an [*UnavailableError].
func Here() Option { return func(o *options) { o.here = true } }
