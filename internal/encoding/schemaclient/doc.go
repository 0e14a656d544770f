// SPDX-License-Identifier: Apache-2.0

// Package schemaclient is what the serdes with a schema registry share.
//
// A [Format] knows one Go type in Avro, Protobuf or JSON Schema. [Serde] makes a family of serdes from it, one per place
// (serde.go). They share the decoders of the writers' schemas (readers.go), and each finds the schema that it writes
// (writer.go). A [Client] reaches the server (client.go, fetch.go), or memory in tests (memory.go).
//
// docs/reference/schemas.md describes the bytes.
package schemaclient
