// SPDX-License-Identifier: Apache-2.0

// Package kafkaio connects the engine with the brokers. The engine uses the interfaces of link.go and records as
// bytes; only this package and those below it know the client, franz-go. [Open] returns the implementation,
// [Kafka]. Package linktest has a cluster in memory for tests.
//
//	engine                 here                                  what decides, without I/O
//	Cluster.Join, Member   member.go, balancer.go, session.go    member: the part in the group
//	Member.Poll            fetcher.go, fetch.go                  cursor: what is fetched, from which broker; rhythm: when
//	Cluster.Lane, Append   lane_batches.go, sender.go            outbox: what is sent, and when
//	BeginBurst             lane_burst.go                         outbox: the batches that are lent
//	Cluster.Read           reader.go                             (restores read one partition to its end)
//	the other methods      admin.go, offsets.go
//	a take-over from Java  group.go, hold.go
//
// Members and lanes use franz-go for connections and requests, and read and write record batches themselves
// (package batch). The second way is the client's own records: member_records.go and lane_records.go. It is taken
// if [Config].ByRecord is set, or an option that only the client knows. leaders.go knows which broker leads a
// partition, guard.go keeps a member that may have lost its partitions from writing, pool.go gives lanes
// connections of their own, and budget.go bounds what all lanes have in flight. Package watchdog moves all clients off a broker
// that is frozen or cut off.
package kafkaio
