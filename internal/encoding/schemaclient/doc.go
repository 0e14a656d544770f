// SPDX-License-Identifier: Apache-2.0

// Package schemaclient holds the schema registry client, and the code that the Avro, Protobuf and JSON Schema serdes
// share.
//
// A [Format] describes one Go type in one of these schema languages. [Serde] turns it into a family of serdes, with one
// member for each place of use, such as the keys of one topic (serde.go). The members share the decoders for the
// writers' schemas (readers.go), and each chooses the schema that it writes (writer.go). A [Client] accesses the server
// (client.go, fetch.go), or an in-memory registry in tests (memory.go).
//
// docs/reference/schemas.md describes the wire format.
package schemaclient
