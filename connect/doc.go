// SPDX-License-Identifier: Apache-2.0

// Package connect moves records between topics and other systems.
//
// A connector is a struct whose fields are its options, with one method: a [SourceConnector] reads a system, a
// [SinkConnector] writes to one. The same value serves in three places:
//
//   - in a program, by [Source] and [Sink], at the topics of a topology;
//   - in a [Worker], which package connect/rest gives the HTTP API of Kafka Connect;
//   - in the command "millrace connect", which has all bundled connectors.
//
// A worker spreads the tasks of its connectors over the members of its group, and restarts a failed task after a
// pause that grows. A source's records and its positions are committed in one transaction. A sink gets each record at
// least once, and exactly once if it is a [Resumer].
//
// Keys and values are bytes. Connectors and transforms that need structure read and write JSON; package
// connect/change has the form of a database's changes.
//
// docs/guide/connectors.md is the manual.
package connect
