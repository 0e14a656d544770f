// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// A derived is a generated column that the replication stream lacks. Before PostgreSQL 18 the stream lacks all
// generated columns, and since then only the virtual ones. The column's expression is immutable, so the source can ask
// the server to recompute the value from the other values of a change.
type derived struct {
	column
	Version uint32 // the OID of the expression, which changes when the expression does
	Inputs  []input
	// Foreign is set if the expression calls a function that is not built in. The source reads such a column from the
	// table instead of recomputing it, so as not to run other users' code with its own privileges.
	Foreign bool
}

// An input is a column that an expression reads.
type input struct {
	column
	Collate string // a COLLATE clause, or ""
}

// derivedField is the part of describeQuery that selects a table's derived columns. It searches the text of each
// expression's parse tree, which refers to columns and functions by number. A function number with five or more digits
// is not built in.
const derivedField = `
ARRAY(SELECT json_build_object('name', attname, 'number', attnum, 'type', atttypid::int8, 'modifier', atttypmod,
		'version', d.oid::int8, 'foreign', adbin::text ~ ':(op)?funcid [0-9]{5}|COERCETODOMAIN|:varattno -',
		'inputs', ARRAY(SELECT json_build_object('name', i.attname, 'type', i.atttypid::int8, 'modifier', i.atttypmod,
				'collate', ' COLLATE ' || nullif(i.attcollation, 0)::regcollation)
			FROM pg_attribute i WHERE i.attrelid = c.oid AND i.attnum > 0 AND adbin::text LIKE '%:varattno ' || i.attnum || ' %' ORDER BY i.attnum))
	FROM pg_attribute JOIN pg_attrdef d ON adrelid = attrelid AND adnum = attnum
	WHERE attrelid = c.oid AND attgenerated <> '' AND NOT {sent} AND NOT {listed} ORDER BY attnum) AS derived`

// all returns the columns of the table's snapshot, including the excluded ones.
func (t *table) all() []column {
	columns := slices.Clone(t.Columns)
	for _, d := range t.Derived {
		columns = append(columns, d.column)
	}
	return columns
}

// A formula computes a derived column of a relation.
type formula struct {
	sql    string   // the query that computes the column; "" if the column must be read from the table
	inputs []int    // for each parameter of the query, its index in the relation's columns
	types  []uint32 // the type OIDs of the parameters
}

// addDerived adds the table's derived columns, as the catalog has them now, to a relation. It leaves out a column whose
// inputs differ between the catalog and the stream. Such a table was altered, and gets a new snapshot anyway.
func (s *stream) addDerived(ctx context.Context, r *relation, excluded func(column) bool) error {
	if r.now == nil {
		return nil
	}
	for _, d := range r.now.Derived {
		var f formula
		for _, in := range d.Inputs {
			f.inputs = append(f.inputs, slices.Index(r.columns, in.column))
		}
		if excluded(d.column) || slices.Contains(f.inputs, -1) || slices.ContainsFunc(r.columns, func(c column) bool { return c.Name == d.Name }) {
			continue
		}
		if d.Foreign && len(r.key) == 0 {
			return fmt.Errorf("the generated column %s of %v needs code that is not built in, and the table has no key to read it by: "+
				"add a key, or add the column to column.exclude.list", identifier(d.Name), r.name)
		}
		if !d.Foreign {
			if err := s.compile(ctx, r, d, &f); err != nil {
				return fmt.Errorf("read the expression of %v.%s: %w", r.name, d.Name, err)
			}
		}
		r.sent, r.places = append(r.sent, d.column), append(r.places, len(r.columns)+len(r.derived))
		r.derived = append(r.derived, f)
	}
	return nil
}

// compile fills a formula's query and types. It replaces domains with their base types, because a domain's checks would
// also run other users' code.
func (s *stream) compile(ctx context.Context, r *relation, d derived, f *formula) error {
	columns, parameters := []column{d.column}, make([]string, len(d.Inputs))
	for i, in := range d.Inputs {
		columns, parameters[i] = append(columns, in.column), fmt.Sprintf("$%d%s AS %s", i+1, in.Collate, identifier(in.Name))
	}
	of, err := s.formatOf(ctx, r.name, columns, nil)
	if err != nil {
		return err
	}
	for _, t := range of.types[1:] {
		f.types = append(f.types, t.OID)
	}
	result := s.readRow(ctx, r, fmt.Sprint("SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE oid = ", d.Version))
	if len(result.Rows) > 0 && result.Rows[0][0] != nil {
		f.sql = fmt.Sprintf("SELECT (%s)::%s FROM (SELECT %s) inputs", result.Rows[0][0], of.types[0].Native, strings.Join(parameters, ", "))
	}
	return s.db.explain(result.Err)
}

// derive computes the derived columns of a row, and appends them to its fields. A column that it does not compute is
// marked as unchanged. The result unknown reports whether such a column may in fact have changed.
func (s *stream) derive(ctx context.Context, r *relation, fields []field, onlyIdentity bool) (_ []field, unknown bool, err error) {
	for _, f := range r.derived {
		var values [][]byte
		for _, place := range f.inputs {
			if !fields[place].unchanged {
				values = append(values, fields[place].text)
			}
		}
		computed := field{unchanged: true}
		switch {
		case onlyIdentity, len(values) == 0 && len(f.inputs) > 0:
		case f.sql == "" || len(values) < len(f.inputs):
			unknown = true
		default:
			result := s.db.pg.ExecParams(ctx, f.sql, values, f.types, nil, nil).Read()
			if result.Err == nil {
				computed = field{text: result.Rows[0][0]}
			} else if s.db.pg.IsClosed() {
				return nil, false, fmt.Errorf("compute a generated column of %v: %w", r.name, s.db.explain(result.Err))
			} else {
				// The expression or a type must have changed since the row was written. The error is not reported,
				// because it may quote the value of an excluded column.
				unknown = true
				if err := s.scheduleSnapshot(r); err != nil {
					return nil, false, err
				}
			}
		}
		fields = append(fields, computed)
	}
	return fields, unknown, nil
}

// scheduleSnapshot schedules a snapshot of a table whose events lack values.
func (s *stream) scheduleSnapshot(r *relation) error {
	s.warn(r.name, "some rows lack large or generated values until the next snapshot")
	if err := s.mark(); err != nil {
		return err
	}
	return s.markStale(r.name)
}
