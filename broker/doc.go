// SPDX-License-Identifier: Apache-2.0

// Package broker is a durable broker that speaks the Kafka protocol, alone or in a cluster. It supports topics, produce
// and fetch, consumer, streams and share groups, and transactions, for Kafka's own clients, librdkafka, franz-go and
// others. It runs as its own process (millrace broker) or inside a program, with or without TCP ([Broker.Dial]), on a
// directory or in memory.
//
//	b, err := broker.Open(ctx, broker.Config{Dir: "data", Listen: "127.0.0.1:9092"})
//	...
//	defer b.Close()
//
// # Security
//
// By default the broker trusts every client. [Config.Listeners] add TLS and SASL. Once a listener authenticates, the
// broker denies every operation that no ACL allows; [Config.Authorizer] lets Go code decide instead. Clients manage
// users, ACLs and quotas through the protocol. See security.md, acls.md and quotas.md in docs/guide.
//
// # Clusters
//
// With [Config.Cluster], brokers replicate each other's partitions and take over from a broker that fails. With
// acks=all, an acknowledged batch is on all in-sync replicas, each under the flush policy. See docs/guide/cluster.md.
//
// # What an acknowledgement means
//
// With acks=1 or acks=all, a response without an error means that the batch is in the log, in order and, with an
// idempotent producer, exactly once. The flush policy says which failures it survives:
//
//   - [FlushAuto], the default: like FlushBatch if the partition has one replica, as on a single broker, and otherwise
//     like FlushOS.
//   - [FlushOS], Kafka's default: the batch is in the page cache. It survives a kill -9 of the broker. If the machine
//     crashes, each partition may lose its newest records, but never records in the middle.
//   - [FlushBatch]: an fsync has covered the batch, so it survives a power failure. Waiting producers share one fsync,
//     and consumers see only synced records.
//   - [FlushInterval]: like FlushOS, and records that were acknowledged more than one interval ago survive a power
//     failure.
//
// Under every policy, a committed transaction survives a power failure as a whole: its records are on disk before its
// commit, and the commit is on disk before the client is told. In a cluster, a copy on a second replica takes the place
// of these disk syncs.
//
// acks=0 guarantees nothing. Committed offsets and the state of groups follow the flush policy. Changes to topics,
// users, ACLs and quotas, and reserved producer ids, are always durable when they are acknowledged. A broker in memory
// loses everything when it is closed.
//
// When the disk is full or fails, producers get KAFKA_STORAGE_ERROR and reads continue. Each start increases the leader
// epoch of every partition. The epoch is stored in every batch, so that a client can detect a truncated log (KIP-320).
//
// # Limits
//
// The broker has no Kerberos and no delegation tokens, and in a cluster no share groups. ApiVersions lists only the
// supported requests; the table is in internal/handler/dispatch.go.
//
// The supported configs are in one table, internal/conf/table.go. Other configs are rejected. A config in the table
// either takes effect or says in its description that it has none. Topic configs and their broker-wide defaults can be
// changed at run time; a change is durable and in effect when it is acknowledged.
//
// The resources that clients can make the broker hold are bounded: the bytes of all requests (RequestMemory), the size
// of one request (RequestMaxBytes), the elements of a request's arrays, fetch sessions and their partitions,
// connections, and partitions. A fetch response has at most FetchMaxBytes of records. The records stay on disk until
// they are sent, so the response takes at most 128 KiB of memory plus the descriptions of its partitions. A slow or
// stuck client delays no other client, and the broker waits for it for at most RequestTimeout.
//
// # Files
//
//	DIR/lock                    held while a broker is open
//	DIR/metadata                topics, configs, users, ACLs, quotas, see
//	                            docs/reference/metadata.md
//	DIR/topics/ID/PARTITION/    a log, see docs/reference/log.md; ID in hex
package broker
