// SPDX-License-Identifier: Apache-2.0

package mysql

import "slices"

// checkColumns returns an error if an entry of "column.include.list" or "column.exclude.list" matches no column. It is
// called before a table is sent with a new schema, because an excluded column that was renamed would otherwise leak.
func (c *catalog) checkColumns() error {
	if c.filter.columns.All() {
		return nil
	}
	rows, err := c.server.query("SELECT TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME FROM information_schema.COLUMNS")
	if err != nil {
		return err
	}
	var names []string
	for _, row := range rows {
		if n := c.server.fold(name{row[0], row[1]}); c.filter.has(n) {
			names = append(names, n.String()+"."+row[2])
		}
	}
	return c.filter.columns.Check(names, "database.table.column")
}

func (c *catalog) excludes(n name, column string) bool {
	return !c.filter.columns.Has(n.String() + "." + column)
}

// excluded returns the columns that are left out of the table's events.
func (t *table) excluded() (names []string) {
	for i := range t.fields {
		if t.fields[i].excluded {
			names = append(names, t.fields[i].name)
		}
	}
	return names
}

// applyColumnLists handles any change that the user has made to the include and exclude lists of columns since the last
// run. An affected table may get a new snapshot.
func (r *reader) applyColumnLists() error {
	for _, n := range r.names() {
		t := r.tables[n]
		revealed := slices.ContainsFunc(t.Excluded, func(column string) bool { return !r.excludes(n, column) })
		var err error
		switch {
		case revealed && r.changesOnly():
			t.Excluded = nil
			err = r.adopt(t, t.definition)
		case revealed, r.snapshotsAltered() && !slices.Equal(t.Excluded, t.excluded()):
			err = r.set(t, due)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
