// SPDX-License-Identifier: Apache-2.0

// Package operators runs every DSL operator as a user would: with default options, on the bundled broker and on Apache
// Kafka. The scenarios include a pause in the data, a key that gets no more records, a record that cannot be decoded,
// topics that do not exist yet, and restarts. Each operator's whole output is compared with a naive computation over
// the input.
//
// A new operator needs an entry in the tests' table of operators. A test fails until the entry exists.
package operators
