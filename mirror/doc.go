// SPDX-License-Identifier: Apache-2.0

// Package mirror copies topics between any two Kafka clusters, with the topic names, heartbeats and checkpoints of
// MirrorMaker 2 (KIP-382). The command "millrace mirror" runs it; docs/guide/mirror.md is the manual.
//
// A [Flow] copies the committed records of its source cluster to the same partitions on its target cluster. One
// transaction commits the copies together with the flow's ledger. The ledger holds the flow's positions in the source,
// and a mapping from source offsets to target offsets. That mapping is used to translate the offsets of consumer
// groups.
//
// A flow runs in sessions. A failure that a retry cannot fix ends the session, and the next session starts from the
// last commit. Each part of a session is a goroutine:
//
//	follower.go  creates topics and partitions, copies configs and ACLs, and tells the copier what to copy
//	copier.go    fetches (fetch.go), produces and commits (producer.go)
//	groups.go    translates group offsets, writes checkpoints and commits offsets for idle groups
//	periodic.go  writes heartbeats and offset syncs
//	session.go   starts these parts, and stands by while another process owns the flow
package mirror
