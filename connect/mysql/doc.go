// SPDX-License-Identifier: Apache-2.0

// Package mysql captures the changes of MySQL and MariaDB tables: a snapshot of each table, then its changes from the
// binary log, as events of package connect/change.
//
// Each table has its own snapshot, which is consistent with one log position. The table's log events before that
// position are skipped. The column definitions are read with the snapshot and stored with the connector's offsets, so
// the log does not have to contain column metadata. A statement that changes rows without logging them, such as ALTER
// TABLE, triggers a new snapshot of its table.
//
// A transaction is sent only after its end has been read, because the log may contain rows that were rolled back.
//
// docs/guide/connectors/mysql.md is the manual.
package mysql
