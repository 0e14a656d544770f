// SPDX-License-Identifier: Apache-2.0

// Package topics has the topics of a broker, their partitions and their configs.
//
// The [Registry] finds topics by name or id, and changes them. Each change is a record of
// package meta, and has happened once that is applied.
//
// A [Partition] is this node's replica: its log, its leader epoch, and the high watermark, which follows
// the flush policy and the in-sync followers. Produce requests append to it. Fetches and producers with
// acks=all wait for its high watermark by a [Waiter].
//
// Lock order: the registry's turn, then its mu. A partition's mu is held with neither.
package topics
