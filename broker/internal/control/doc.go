// SPDX-License-Identifier: Apache-2.0

// Package control has the decisions of a cluster's controller. It has no clock, goroutine or I/O.
//
// Each broker sends a [Heartbeat] with all that it has to say, again and again. [Controller.Decide] compares the
// latest heartbeats with the metadata, and returns the records that close the gap. Brokers learn the outcome from
// the metadata, so a heartbeat may be lost or repeated, and a new controller needs nothing from the old one.
//
// Each change ends with [draft.settle] on the partitions that it concerns, in the same entry of the log. So in
// every image a leader is in its ISR, and no fenced broker is.
//
// [Place], [Reassign], [Elect] and [Remove] turn requests of clients into records. Any broker calls them, and the
// controller commits the records if the metadata has not changed meanwhile.
package control
