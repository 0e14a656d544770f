// SPDX-License-Identifier: Apache-2.0

// Package mysql captures the tables of MySQL and MariaDB: a snapshot of each, then its changes from the binary log, as
// events of package connect/change.
//
// Each table has a snapshot of its own, which is consistent with a point of the log. The log's events of a table before
// that point are skipped. The columns are read together with the snapshot and stored with the connector's offsets, so
// the log needs no metadata. A statement that changes rows without logging them, such as ALTER TABLE, makes another
// snapshot of its table due.
//
// A transaction is sent only after its end was read, because the log may hold rows that were rolled back.
//
// docs/guide/connectors/mysql.md is the manual.
package mysql
