// SPDX-License-Identifier: Apache-2.0

// Package storesql runs read-only SQL over the stores of a running application. Each store is a virtual table of
// SQLite, whose rows come from the application's HTTP API.
//
// SQLite checks every condition itself. So a table may return too many rows, but never too few: a condition narrows a
// read only if no affinity, collation or key encoding can make SQLite accept a row outside it (interval.go).
//
// A table streams its rows. If a statement asks for the same rows again, as the inner side of a join does, the table
// copies them into memory and indexes the copy (reads.go, copy.go).
//
// The driver does not tell a table whether a condition is an IN or a join, or which affinity it has. A table learns
// that from the calls that it gets, and may then restart the statement with another plan. No row is returned before
// the statement has ended, so neither a restart nor a failure leaves a partial result.
package storesql
