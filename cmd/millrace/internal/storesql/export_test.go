// SPDX-License-Identifier: Apache-2.0

package storesql

// StreamEarly makes small stores take the paths of large ones.
func (db *DB) StreamEarly() { db.smallBytes = 600 }

// Visited returns how many rows the tables have given to SQLite.
func (db *DB) Visited() int { return db.visited }
