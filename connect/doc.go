// SPDX-License-Identifier: Apache-2.0

// Package connect moves records between topics and external systems.
//
// A connector is a struct whose fields are its options. It has one method: a [SourceConnector] reads from a system, and
// a [SinkConnector] writes to one. The same value can run in three places:
//
//   - in a program, attached to the topics of a topology with [Source] and [Sink];
//   - in a [Worker], for which package connect/rest provides the HTTP API of Kafka Connect;
//   - in the command "millrace connect", which includes all bundled connectors.
//
// The workers of a group share the tasks of their connectors, and restart a failed task with exponential backoff. A
// source's records and positions are committed in one transaction. A sink receives each record at least once; if it is
// a [Resumer], each record takes effect exactly once.
//
// Keys and values are bytes. Connectors and transforms that need structure read and write JSON. Package connect/change
// defines the format of database change events.
//
// docs/guide/connectors.md is the manual.
package connect
