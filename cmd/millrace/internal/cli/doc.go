// SPDX-License-Identifier: Apache-2.0

// Package cli holds the code shared by the millrace commands that talk to a Kafka cluster: connection flags, the client
// built from them, table and JSON output, errors with exit codes, shell completion, and progress lines.
package cli
