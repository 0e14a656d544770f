// SPDX-License-Identifier: Apache-2.0

// Package global keeps global tables: stores that hold all partitions of a topic on every instance.
//
// A [Table] reads its topic in rounds, each up to the end offsets at the start of the round. It commits its stores
// after each batch, because tasks on other goroutines see only committed rows.
//
// The topic is the table's changelog. The offsets read are checkpointed in a store of their own, always after the rows
// are durable, so they are never ahead of the rows. Records that are read again after a crash are put again.
package global
