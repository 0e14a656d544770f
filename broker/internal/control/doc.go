// SPDX-License-Identifier: Apache-2.0

// Package control makes the decisions of a cluster's controller. It has no clock, goroutine or I/O.
//
// Each broker periodically sends a [Heartbeat] with its complete state. [Controller.Decide] compares the latest
// heartbeats with the metadata, and returns the records that reconcile them. Brokers learn the outcome from the
// metadata, so a heartbeat may be lost or repeated, and a new controller needs no state from the old one.
//
// Each change ends with a call of [draft.reconcile] for the affected partitions, and the resulting records go into the
// same log entry. So two rules hold in every version of the metadata: a partition's leader is in its ISR, and no ISR
// contains a fenced broker. The ELR (eligible leader replicas, KIP-966) holds replicas that have left the ISR but still
// have all committed records.
//
// [Place], [Reassign], [Elect] and [Remove] turn client requests into records. Any broker may call them, and the
// controller commits the records if the metadata has not changed meanwhile.
package control
