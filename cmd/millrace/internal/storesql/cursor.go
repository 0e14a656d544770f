// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"database/sql/driver"
	"math"
	"slices"
	"strconv"

	"modernc.org/sqlite/vtab"
)

const moduleName = "store"

// A module creates the tables of the running statement. Its one argument is the table's position.
type module struct{ db *DB }

func (m module) Create(ctx vtab.Context, args []string) (vtab.Table, error) {
	return m.Connect(ctx, args)
}

func (m module) Connect(ctx vtab.Context, args []string) (vtab.Table, error) {
	i, err := strconv.Atoi(args[len(args)-1])
	if err != nil {
		return nil, err
	}
	t := m.db.running.tables[i]
	return t, ctx.Declare(t.schema())
}

// A virtualTable is a table during one statement.
type virtualTable struct {
	*Table
	statement *statement
	parser    parser
	plans     []plan
	reads     reads
	rowids    map[rowIdentity]int64

	joined     bool         // its plans also take conditions that only a copy can use
	declined   bool         // a plan has left out such a condition
	distrusted map[int]bool // columns whose conditions are left to SQLite
}

func newVirtualTable(s *statement, t *Table) *virtualTable {
	v := &virtualTable{Table: t, statement: s, parser: parser{Table: t}, rowids: map[rowIdentity]int64{}, distrusted: map[int]bool{}}
	v.reads.repeated = map[selection]bool{}
	v.reads.reset()
	return v
}

func (t *virtualTable) Open() (vtab.Cursor, error) { return &cursor{table: t}, nil }
func (t *virtualTable) Disconnect() error          { return nil }
func (t *virtualTable) Destroy() error             { return nil }

// A cursor yields rows from memory, and then those of a stream.
type cursor struct {
	table    *virtualTable
	rows     []*row
	backward bool    // rows are taken from their end
	rest     *stream // may be nil
	current  *row    // nil at the end
	streamed row     // the memory of the stream's current row
	previous []byte  // the identity of the row before it
}

func (c *cursor) Filter(number int, _ string, operands []vtab.Value) error {
	c.reset()
	if err := c.filter(c.table.plans[number], operands); err != nil {
		return c.table.statement.fail(err)
	}
	return c.Next()
}

func (c *cursor) filter(p plan, operands []driver.Value) error {
	t := c.table
	if slices.ContainsFunc(operands, func(v driver.Value) bool { return v == nil }) {
		return nil
	}
	if err := t.checkAffinities(p, operands); err != nil {
		return err
	}
	which, ok := t.selectionOf(p, operands)
	if !ok {
		return nil
	}
	held, rest, err := t.read(which)
	switch {
	case !rejected(err) || which == "":
	case p.sorted:
		held, err = t.copyOf("", math.MaxInt)
	default:
		held, rest, err = t.read("")
	}
	if err != nil {
		return err
	}
	c.rest, c.backward = rest, p.backward && !held.passing
	c.rows, err = held.find(p, operands)
	return err
}

// checkAffinities restarts the statement if an IN may need to convert a column's texts to numbers. SQLite passes the
// values of an IN one by one, and compares each with the column under the column's own affinity. So for a subquery with
// the INTEGER 5, it would drop the text '05', which IN accepts.
func (t *virtualTable) checkAffinities(p plan, operands []driver.Value) error {
	for i, c := range p.terms {
		its := t.Columns[c.column].Type
		_, integer := operands[i].(int64)
		if t.statement.inSubquery && c.op == vtab.OpEQ && isNumber(operands[i]) && !its.numeric() && (its != typeUnsigned || !integer) {
			t.distrusted[c.column] = true
			return errRestart
		}
	}
	return nil
}

func (c *cursor) Next() error {
	c.table.statement.visited++
	switch n := len(c.rows); {
	case n > 0 && c.backward:
		c.current, c.rows = c.rows[n-1], c.rows[:n-1]
	case n > 0:
		c.current, c.rows = c.rows[0], c.rows[1:]
	case c.rest == nil:
		c.current = nil
	default:
		twin := c.current.twin
		c.previous = append(c.previous[:0], c.current.identity()...)
		line, err := c.rest.next()
		if line == nil {
			c.reset()
			return c.table.statement.fail(err)
		}
		c.streamed, c.current = row{line: line, cells: c.streamed.cells[:0]}, &c.streamed
		c.current.follow(c.previous, twin)
	}
	return nil
}

func (c *cursor) Eof() bool { return c.current == nil }

func (c *cursor) Column(column int) (vtab.Value, error) {
	v, err := c.table.parser.column(c.current, column)
	return v, c.table.statement.fail(err)
}

// A rowIdentity identifies a row in all reads of a statement.
type rowIdentity struct {
	place string
	twin  int
}

// Rowid implements [vtab.Cursor]. SQLite uses it to recognize the rows that several reads have returned, as for an OR.
func (c *cursor) Rowid() (int64, error) {
	t, r := c.table, c.current
	if err := t.parser.parse(r); err != nil {
		return 0, t.statement.fail(err)
	}
	identity := rowIdentity{string(r.raw(keyColumn)), r.twin}
	if t.start != noColumn {
		identity.place += " " + string(r.raw(t.start)) + " " + string(r.raw(t.end))
	}
	if id, ok := t.rowids[identity]; ok {
		return id, nil
	}
	id := int64(len(t.rowids) + 1)
	t.rowids[identity] = id
	return id, t.statement.fail(t.statement.budget.hold(entryBytes + len(identity.place)))
}

func (c *cursor) reset() {
	if c.rest != nil {
		c.rest.close()
	}
	c.rows, c.rest, c.current = nil, nil, nil
}

func (c *cursor) Close() error {
	c.reset()
	return nil
}
