// SPDX-License-Identifier: Apache-2.0

// Package postgres captures the changes of a PostgreSQL database: a snapshot of each table, then its changes from a
// logical replication slot, as events of package connect/change.
//
// The source alternates between two states. Normally it follows the slot's stream and checks the catalog periodically.
// If a table is new, or has changed in a way that the stream does not report, the source takes a snapshot:
//
//  1. A temporary slot exports a database snapshot and its log position.
//  2. The source follows the stream up to that position and closes it.
//  3. It sends each table that needs a snapshot, as a truncation followed by the rows.
//  4. It reopens the stream at that position.
//
// A topic therefore has each change exactly once, and each snapshot at the right place among the changes. The first
// snapshot, an interrupted snapshot and a snapshot after ALTER TABLE all work this way.
//
// The package also registers the database/sql driver "pgx", for package connect/sqldb.
//
// docs/guide/connectors/postgres.md is the manual.
package postgres
