// SPDX-License-Identifier: Apache-2.0

// Package operators runs every operator of the DSL the way a user writes it: default
// options, the bundled broker and Apache Kafka, a pause in the data, a key that falls
// silent, a record that cannot be decoded, topics that do not exist yet, and restarts.
// The whole output of each operator is compared with a naive computation over the input.
//
// A new operator gets a line in the tests' table; a test fails until it has one.
package operators
