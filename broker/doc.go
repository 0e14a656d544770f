// SPDX-License-Identifier: Apache-2.0

// Package broker is a durable node, alone or one of several, that speaks the Kafka protocol: topics,
// produce and fetch, consumer, streams and share groups, transactions,
// for Kafka's own clients, librdkafka, franz-go and the like. It
// runs in a process of its own (millrace broker) or inside a program, with TCP
// or without ([Broker.Dial]), on a directory or in memory.
//
//	b, err := broker.Open(ctx, broker.Config{Dir: "data", Listen: "127.0.0.1:9092"})
//	...
//	defer b.Close()
//
// # Among strangers
//
// By default the broker trusts every client. [Config.Listeners] add TLS and SASL.
// Once a listener authenticates, the broker refuses all that no ACL allows;
// [Config.Authorizer] decides in Go instead. Clients manage users, ACLs and quotas
// through the protocol. See security.md, acls.md and quotas.md in docs/guide.
//
// # Several brokers
//
// With [Config.Cluster] brokers replicate each other's partitions, and take over from one that fails. With acks=all
// a batch is then on all in-sync replicas, each under the flush policy. See docs/guide/cluster.md.
//
// # What an acknowledgement means
//
// With acks=1 or acks=all an answer without an error says that the batch is in
// the log, in order, once (with an idempotent producer), and that the flush
// policy holds for it:
//
//   - [FlushAuto], the default: as FlushBatch if the partition has one replica,
//     as on a single broker, and else as FlushOS.
//   - [FlushOS], Kafka's default: it is in the page cache.
//     It survives a kill -9 of the broker. If the machine itself dies, each
//     partition may lose its newest records: always a suffix, never some in
//     the middle.
//   - [FlushBatch]: an fsync has covered it. It survives a power cut. Producers
//     that wait share one fsync, and consumers see nothing that has had none.
//   - [FlushInterval]: as FlushOS, and what was acknowledged more than one
//     interval ago survives a power cut.
//
// A transaction that was committed survives a power cut as a whole under each of
// them: what it wrote is on the disk before its commit is, and that before the
// client hears of it. In a cluster a second replica takes the place of that fsync.
//
// acks=0 promises nothing. Committed offsets and the state of groups follow the
// same policy. Changes of topics, users, ACLs and quotas and the reservation of
// producer ids are always durable when they are acknowledged. A broker in memory
// forgets everything when it is closed.
//
// When the disk is full or fails, producers get KAFKA_STORAGE_ERROR and reads
// go on. Each start counts the leader epoch of every partition up by one, and
// the epoch is in every batch, so that a client can tell a log that was cut
// short (KIP-320).
//
// # Limits
//
// No Kerberos, no delegation tokens, and in a cluster no share groups.
// ApiVersions announces only what is there; the
// comment at the head of each request's file says which versions.
//
// Configs are those in one table (internal/conf/table.go): what is not in it is refused,
// what is in it is honoured or says in its text that it has no effect.
// Those of topics, and their defaults on the broker, can be changed while
// it runs; a change holds, and is durable, when it is acknowledged.
//
// What a client can make the broker hold is bounded: the bytes of all requests
// (RequestMemory), a frame (RequestMaxBytes), the elements of a request's
// arrays, fetch sessions and their partitions, connections and partitions. An
// answer to a fetch is at most FetchMaxBytes long and stays on the disk until it
// goes out, so that it takes no more memory than 128 KiB and what describes its
// partitions. A client that is slow or stuck holds up itself alone, and for
// RequestTimeout at most.
//
// # Files
//
//	DIR/lock                    held while a broker is open
//	DIR/metadata                topics, configs, users, ACLs, quotas, see
//	                            docs/reference/metadata.md
//	DIR/topics/ID/PARTITION/    a log, see docs/reference/log.md; ID in hex
package broker
