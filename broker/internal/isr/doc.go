// SPDX-License-Identifier: Apache-2.0

// Package isr has the rules by which the replicas of one partition stay equal. It has no clock, goroutine or I/O.
//
// A [Leader] learns from fetches how far its followers are. It moves the high watermark, and proposes changes of
// the in-sync replicas (ISR), which only the controller makes. [Diverges] and [Cut] find the records that a follower
// has and its leader has not, by leader epochs (KIP-101, KIP-279, KIP-595).
package isr
