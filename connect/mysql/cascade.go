// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"errors"
	"fmt"
)

// checkCascades returns an error for each foreign key of a captured table that cascades deletes or updates. The binary
// log lacks the rows that such a key changes. The parameter only names one table to check, or is nil to check all.
func (r *reader) checkCascades(only *name) error {
	if r.server.settings["innodb_native_foreign_keys"] == "OFF" { // with this setting, MySQL 9.6 logs cascades
		return nil
	}
	query := "SELECT CONSTRAINT_SCHEMA, TABLE_NAME, CONSTRAINT_NAME, UPDATE_RULE, DELETE_RULE FROM information_schema.REFERENTIAL_CONSTRAINTS " +
		"WHERE (UPDATE_RULE NOT IN ('RESTRICT', 'NO ACTION') OR DELETE_RULE NOT IN ('RESTRICT', 'NO ACTION'))"
	var args []any
	if only != nil {
		query, args = query+" AND CONSTRAINT_SCHEMA = ? AND TABLE_NAME = ?", []any{only.Database, only.Table}
	}
	keys, err := r.server.query(query, args...)
	errs := []error{err}
	for _, key := range keys {
		switch n := r.server.fold(name{key[0], key[1]}); {
		case !r.filter.has(n):
		case r.Cascades == "ignore":
			r.log.Warn("InnoDB does not log the rows that a foreign key deletes or updates: the topic will lack these changes",
				"table", n, "constraint", key[2], "on_update", key[3], "on_delete", key[4])
		default:
			errs = append(errs, fmt.Errorf("the foreign key %s of %v has ON UPDATE %s ON DELETE %s, and the server does not log the rows that it changes: "+
				"exclude the table, or set cascading.keys=ignore to continue without these changes", quote(key[2]), n, key[3], key[4]))
		}
	}
	return errors.Join(errs...)
}
