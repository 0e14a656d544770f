// SPDX-License-Identifier: Apache-2.0

// Package isr implements the rules that keep the replicas of one partition consistent. It has no clock, goroutine or
// I/O.
//
// A [Leader] tracks its followers' progress from their fetches. It advances the high watermark, and proposes changes to
// the in-sync replicas (ISR), which only the controller applies. [Diverges] and [Cut] use leader epochs to find the
// records that a follower has and its leader lacks (KIP-101, KIP-279, KIP-595).
package isr
