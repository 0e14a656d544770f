// SPDX-License-Identifier: Apache-2.0

// Package ktable is the DSL for tables. A [KTable] holds the latest value of each key, usually in a named store with a
// changelog topic, and emits a change whenever a row is set or deleted.
//
// Tables come from topics ([From], [Global]), from other tables, and from the aggregations of package kstream. The
// operations have the semantics of the Kafka Streams operations of the same name.
package ktable
