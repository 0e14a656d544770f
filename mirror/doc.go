// SPDX-License-Identifier: Apache-2.0

// Package mirror copies topics between any two Kafka clusters, with the names, heartbeats and checkpoints of
// MirrorMaker 2 (KIP-382). It is what "millrace mirror" runs; docs/guide/mirror.md is its manual.
//
// A [Flow] copies the committed records of its source to the same partitions of its target. It commits the copies, its
// positions and the offsets that the copies got in one transaction. Offsets of groups are translated with that list.
//
// A flow works in sessions. Any failure that a retry can't mend ends the session, and the next one starts from the last
// commit. Each part of a session is a goroutine:
//
//	follower.go  creates topics and partitions, copies configs and ACLs, and tells the copier its routes
//	copier.go    fetches (fetch.go), sends and commits (producer.go)
//	groups.go    translates the offsets of groups, writes checkpoints and moves idle groups
//	chores.go    writes heartbeats and offset syncs
//	session.go   starts them, and stands by while another process has the flow
package mirror
