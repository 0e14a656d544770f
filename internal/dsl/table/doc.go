// SPDX-License-Identifier: Apache-2.0

// Package table implements the operators of tables, for the packages ktable and kstream: sources, aggregations, joins,
// suppression and expiry.
//
// A [Table] has no type parameters, so programs do not compile its operators once per type. Keys and values are
// pointers in an any, as in a [flow.Record]. Only the operators that keep typed rows are generic: windows, Suppress,
// GroupBy, foreign-key joins and global tables.
//
// ktable.KTable and ktable.GlobalTable are defined as [Table] and [Global], so a pointer conversion gives the other
// packages of this module access to them.
package table
