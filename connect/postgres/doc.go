// SPDX-License-Identifier: Apache-2.0

// Package postgres captures the changes of a PostgreSQL database: a snapshot of each table, then its changes from a
// logical replication slot, as the events of package connect/change.
//
// The source alternates between two states. It follows the slot's stream, and looks at the catalog now and then. If a
// table is new, or has changed in a way that the stream does not tell, it takes a snapshot:
//
//  1. A temporary slot exports a snapshot of the database, and the point of the log that it belongs to.
//  2. The stream is followed up to that point, and closed.
//  3. Each table that needs it is sent as a truncation and its rows.
//  4. The stream is opened again at that point.
//
// So a topic has each change once, and each snapshot at its place among the changes. The first snapshot, an
// interrupted one and one after ALTER TABLE are the same case.
//
// The package also registers the database/sql driver "pgx", for package connect/sqldb.
//
// docs/guide/connectors/postgres.md is the manual.
package postgres
