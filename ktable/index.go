// SPDX-License-Identifier: Apache-2.0

package ktable

import (
	"cmp"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/dsl/table"
	"github.com/millrace/millrace/internal/statestore/indexkey"
)

// An Index is a secondary index: it orders the rows of a table by a value of type I. Read it with
// [github.com/millrace/millrace/query.Index].
type Index[K, V any, I Indexable] table.Index

// Indexable are the types by which an [Index] can order rows. They have their natural order, in which false comes before
// true and NaN before all other numbers.
type Indexable interface {
	cmp.Ordered | ~bool | time.Time
}

// Index adds a secondary index to the table, so that queries can find rows by the result of f.
//
//	byCity := drivers.Index("by-city", func(d Driver) string { return d.City })
//	…
//	for row, err := range query.Index(app, byCity).Equal(ctx, "Oslo") {
//
// The table must have a store without windows. The result of f must depend only on the value as it is stored, and f must
// be safe for concurrent use. If you change f, raise the index's [Index.Version]. If f panics for a row, processing
// continues, and queries of the index fail until that row is replaced.
//
// If the table already has rows, each task builds the index in the background. Queries of the index wait for that.
func (t *KTable[K, V]) Index[I Indexable](name string, f func(V) I) *Index[K, V, I] {
	return (*Index[K, V, I])((*table.Table)(t).AddIndex(name, reflect.TypeFor[I](), keyBy(f)))
}

// Index is [KTable.Index] for a global table.
func (t *GlobalTable[K, V]) Index[I Indexable](name string, f func(V) I) *Index[K, V, I] {
	return (*Index[K, V, I])((*table.Global)(t).AddIndex(name, reflect.TypeFor[I](), keyBy(f)))
}

func keyBy[V, I any](f func(V) I) func(dst []byte, value any) []byte {
	return func(dst []byte, value any) []byte { return indexkey.Append(dst, f(*value.(*V))) }
}

// Version sets the version of the index's function, and returns x. Raise the version whenever the function changes, and the
// index is built again. Without that, Millrace notices a change only if it affects a sample of the rows. Default: 1.
func (x *Index[K, V, I]) Version(version int) *Index[K, V, I] {
	(*table.Index)(x).SetVersion(version)
	return x
}
