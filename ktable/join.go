// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
)

// Join returns the inner join of two tables by key. f computes the result again whenever one of the two rows changes.
// If either row is deleted, the result is deleted. A result has the later of the two timestamps.
//
//	accounts.Join(balances, func(a Account, cents int64) Statement { ... })
//
// The topics of the two tables must be co-partitioned: the same number of partitions and the same partitioner. Tables
// of time windows must have the same window size. With [Store] the result has a store of its own.
func (t *KTable[K, V]) Join[V2, R any](other *KTable[K, V2], f func(V, V2) R, options ...OptionFor[R]) *KTable[K, R] {
	join := func(result, a, b any) { *result.(*R) = f(*a.(*V), *b.(*V2)) }
	return (*KTable[K, R])(table.Join((*table.Table)(t), (*table.Table)(other), "join", false, false, statestore.TypeOf[R](), join, table.Gather(options)))
}

// LeftJoin is like [KTable.Join], but every row of t has a result, even if other has no row for its key.
func (t *KTable[K, V]) LeftJoin[V2, R any](other *KTable[K, V2], f func(V, opt.V[V2]) R, options ...OptionFor[R]) *KTable[K, R] {
	join := func(result, a, b any) { *result.(*R) = f(*a.(*V), flow.Row[V2](b)) }
	return (*KTable[K, R])(table.Join((*table.Table)(t), (*table.Table)(other), "left-join", true, false, statestore.TypeOf[R](), join, table.Gather(options)))
}

// OuterJoin is like [KTable.Join], but every key that has a row in either table has a result.
func (t *KTable[K, V]) OuterJoin[V2, R any](other *KTable[K, V2], f func(opt.V[V], opt.V[V2]) R, options ...OptionFor[R]) *KTable[K, R] {
	join := func(result, a, b any) { *result.(*R) = f(flow.Row[V](a), flow.Row[V2](b)) }
	return (*KTable[K, R])(table.Join((*table.Table)(t), (*table.Table)(other), "outer-join", true, true, statestore.TypeOf[R](), join, table.Gather(options)))
}

// JoinForeign is a foreign-key join: it joins each row of t with the row of other whose key keyOf returns. The result
// has the keys of t, and changes when either row changes. A row whose foreign key is null has no result. After a change
// of other, the result has the timestamp of that change. After a change of t, it has the later of the two timestamps.
//
//	orders.JoinForeign("order-customers", customers,
//		func(_ string, o Order) string { return o.Customer },
//		func(o Order, c Customer) Invoice { ... })
//
// The two tables may have different numbers of partitions. Each row of t subscribes to its foreign key through the
// topic <application id>-<name>-subscription-repartition, and the matching rows come back through <application
// id>-<name>-answer-repartition. The store <name>-subscriptions holds the keys of t by foreign key.
//
// With [Store] the result has a store of its own. An input that is itself a foreign-key join without a store gets the
// store <name>-rows (for t) or <name>-other-rows (for other). If t emits on commit, it gets <name>-rows too.
//
// If a stream joins the result, or an operator that depends on order follows it, results are emitted in event-time
// order. The store <name>-earlier-rows then keeps the previous rows of t until the responses to their changes have
// arrived.
//
// If t is windowed, the join needs [Expire] or [NoExpiry]. The rows of t are then kept in <name>-rows, and a row that
// expires deletes its result. Neither option is needed if t has a [Store], or if t is an aggregation over time windows
// or sessions that emits each update.
func (t *KTable[K, V]) JoinForeign[K2, V2, R any](name string, other *KTable[K2, V2], keyOf func(K, V) K2, f func(V, V2) R, options ...OptionFor[R]) *KTable[K, R] {
	join := func(v V, v2 opt.V[V2]) opt.V[R] {
		if !v2.OK {
			return opt.None[R]()
		}
		return opt.Some(f(v, v2.Value))
	}
	return (*KTable[K, R])(table.JoinForeign((*table.Table)(t), name, (*table.Table)(other), keyOf, false, join, table.Gather(options)))
}

// LeftJoinForeign is like [KTable.JoinForeign], but every row of t has a result, even if its foreign key is null or
// other has no row for it.
func (t *KTable[K, V]) LeftJoinForeign[K2, V2, R any](name string, other *KTable[K2, V2], keyOf func(K, V) K2, f func(V, opt.V[V2]) R, options ...OptionFor[R]) *KTable[K, R] {
	join := func(v V, v2 opt.V[V2]) opt.V[R] { return opt.Some(f(v, v2)) }
	return (*KTable[K, R])(table.JoinForeign((*table.Table)(t), name, (*table.Table)(other), keyOf, true, join, table.Gather(options)))
}
