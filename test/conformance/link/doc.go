// SPDX-License-Identifier: Apache-2.0

// Package link tests the engine's Kafka I/O (package kafkaio) against in-memory clusters of several brokers, in which
// the tests move leaders and inject error responses.
package link
