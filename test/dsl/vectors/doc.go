// SPDX-License-Identifier: Apache-2.0

// Package vectors compares the DSL, record by record, with results recorded from Kafka Streams.
package vectors
