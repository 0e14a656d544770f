// SPDX-License-Identifier: Apache-2.0

// Package admin implements the commands that administer a cluster: topics, groups, transactions, offsets, configs and
// logdirs. They work with any broker that speaks Kafka's protocol. Each prints a table or, with --json, the same data
// as JSON.
package admin
