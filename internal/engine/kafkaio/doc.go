// SPDX-License-Identifier: Apache-2.0

// Package kafkaio connects the engine to the brokers. The engine uses the interfaces in kafkaio.go and handles records
// as bytes; only this package and its subpackages know the Kafka client, franz-go. [Open] returns the implementation,
// [Kafka]. Package kafkaiotest has an in-memory cluster for tests.
//
// The files here do the I/O, and the subpackages hold the decisions as state machines without I/O:
//
//	method                    files here                          state machine
//	Cluster.Join, Member      member.go, balancer.go, session.go  member: group membership
//	Member.Poll               fetcher.go, fetch.go                fetchstate: what to fetch, from which broker
//	                                                              fetchpacing: when to fetch
//	Cluster.Producer, Append  producer.go, sender.go              accumulator: what to send, and when
//	BeginBurst                producer_burst.go                   accumulator: appending without a lock
//	Cluster.Read              reader.go                           (reads one partition to its end, for restores)
//	other methods             admin.go, offsets.go
//	takeover from Java        group.go, hold.go
//
// Members and producers use franz-go for connections and requests, but encode and decode record batches themselves
// (package batch). The fallback path uses franz-go's own records instead: see member_fallback.go and
// producer_fallback.go. It is used if [Config].ByRecord is set, or if an extra client option works only on that path.
//
// leaders.go caches partition leaders. guard.go stops a member that may have lost its partitions from writing. pool.go
// gives producers their own connections, and budget.go limits the bytes that all producers have in flight. Package
// watchdog moves all clients off a broker that is frozen or unreachable.
package kafkaio
