// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"time"

	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// An Option is an option of an operator that returns a table, with any value type. It is assignable to every
// [OptionFor] and to [GlobalOption]. An option that does not apply to the operator is an error of the topology.
type Option = func(target)

// An OptionFor is an option of an operator that returns a table with values of type V. Pass any [Option], or an option
// that depends on V: [Values] or [DeleteIf]. If such an option has another type than the table's values, the call does
// not compile.
//
// To collect options in a slice, give it this element type:
//
//	options := []ktable.OptionFor[int64]{ktable.Expire(time.Hour)}
type OptionFor[V any] func(target)

type target table.Target

func option(set func(*table.Options)) Option {
	return func(t target) { set(table.OptionsOf(t)) }
}

// Emit sets when an aggregation emits its results. Default: [window.OnUpdate], or the mode that was set on the windows.
func Emit(mode window.EmitMode) Option {
	return option(func(o *table.Options) { o.Emit = mode })
}

// Values sets the serde of the table's values in its store and changelog.
// Default: the serde of the input's values if the operator keeps their type, and otherwise [serde.For].
func Values[A any](s serde.Serde[A]) OptionFor[A] {
	values := serdeconv.Erase(s)
	return option(func(o *table.Options) { o.Values = new(values) })
}

// DeleteIf deletes a row of an aggregation when the function empty returns true for its result. The next value of that
// key starts a new aggregate. Default: rows are not deleted.
//
//	orders.GroupBy("by-region", region).Count("orders", ktable.DeleteIf(func(n int64) bool { return n == 0 }))
func DeleteIf[A any](empty func(A) bool) OptionFor[A] {
	test := &table.EmptyTest{Type: serdecore.TypeOf[A](), IsEmpty: func(p any) bool { return empty(*p.(*A)) }}
	return option(func(o *table.Options) { o.DeleteIf = test })
}

// Store materializes the result of a filter, map or join in a store of that name, with a changelog, so that queries and
// joins can look its rows up. A windowed table also needs [Expire] or [NoExpiry]. Default: the result has no store.
func Store(name string) Option {
	return option(func(o *table.Options) { o.Store = name })
}

// Retention sets how long the row of a window stays in the store, in stream time from the window's start, or from a
// session's end. It must be at least the window's size or the session's gap, plus any grace period that was set
// explicitly. With [window.OnClose] a row always stays until its result has been emitted. Default: the size or the gap,
// plus the grace period.
func Retention(d time.Duration) Option {
	return option(func(o *table.Options) { o.Retention = d })
}

// PartitionedBy declares the partitioner that the producers of the table's topic use. The application checks that each
// record is in the partition of its key. For a partitioner of your own, pass [topic.Custom], which turns the check off.
// Default: the partitioner is inferred from the records.
func PartitionedBy(p topic.Partitioner) Option {
	return option(func(o *table.Options) { o.Partitioner = p })
}

// Expire sets a time to live: a row is deleted when stream time has passed the row's highest timestamp by that
// duration. The deletion is emitted like any other change, with the expiry time as its timestamp, and the changelog
// gets a tombstone. An aggregation starts again with the next value. Default: rows do not expire.
//
//	logins.GroupByKey().Count("attempts", ktable.Expire(time.Hour))
//
// The timers are in the store <name>-expiry. A new version of the program may add the option to an existing table, or
// change the duration.
func Expire(life time.Duration) Option {
	return option(func(o *table.Options) { o.Expire = opt.Some(life) })
}

// NoExpiry confirms that rows stay until they are deleted. The end of a window emits no deletion, so a store that is
// filled from windows can grow without limit. The following tables therefore need NoExpiry or [Expire]: a windowed
// table with [Store], an aggregation of a windowed table's groups, and any table or global table with windowed keys.
// Default: such a table is an error of the topology.
func NoExpiry() Option {
	return option(func(o *table.Options) { o.NoExpiry = true })
}

// Versioned keeps the earlier values of each row for the duration history, in the store <name>-history. A stream record
// that joins the table then sees the row as of its own timestamp, in whatever order the two arrived. Default: only the
// latest value is kept.
//
//	prices := ktable.From(t, "prices", PriceChanges, ktable.Versioned(24*time.Hour))
//	orders.JoinTable(prices, price)
//
// An out-of-order change, one that is older than the latest change of its row, goes into the history and into the
// topics and streams that follow the table. Table joins, GroupBy, Suppress and further stores drop and count it. A
// change that is older than the history is dropped and counted at once.
func Versioned(history time.Duration) Option {
	return option(func(o *table.Options) { o.History = opt.Some(history) })
}
