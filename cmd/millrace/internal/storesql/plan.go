// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"database/sql/driver"
	"slices"
	"strings"

	"modernc.org/sqlite/vtab"
)

// A plan is a way to read a table.
type plan struct {
	terms []term // one for each operand that SQLite passes
	by    int    // the column by which the application selects: the key, or an index
	// sorted means that the rows must come in the order of that column.
	sorted, backward bool
}

// A term is a condition without its operand.
type term struct {
	column int
	op     vtab.ConstraintOp
}

// operators are the conditions that a table uses. All of them are false for NULL.
var operators = map[vtab.ConstraintOp]string{
	vtab.OpEQ: "=", vtab.OpGT: ">", vtab.OpGE: ">=", vtab.OpLT: "<", vtab.OpLE: "<=", vtab.OpLIKE: "LIKE", vtab.OpGLOB: "GLOB",
	vtab.OpISNOTNULL: "IS NOT NULL",
}

// Guesses of costs, in rows. They only rank plans.
const (
	scanCost    = 1e6
	requestCost = 40
)

// BestIndex implements [vtab.Table].
func (t *virtualTable) BestIndex(info *vtab.IndexInfo) error {
	var usable []term
	for _, c := range info.Constraints {
		if t.trusts(c) && c.Usable {
			usable = append(usable, term{c.Column, c.Op})
		}
	}
	p, rows := t.choose(usable, info.OrderBy)
	var sent []string
	cost := requestCost + rows
	for i, c := range info.Constraints {
		its := term{c.Column, c.Op}
		switch remote := t.trusts(c) && t.sends(p.by, its); {
		case !t.trusts(c), c.Op == vtab.OpISNOTNULL:
			continue
		case !remote && !t.joined:
			// SQLite would call the table once for each value of an IN, which only pays with a copy.
			t.declined = true
			continue
		case !c.Usable:
			continue
		case remote:
			sent = append(sent, Identifier(t.Columns[c.Column].Name)+" "+operators[c.Op]+" ?")
		case c.Op == vtab.OpEQ:
			rows, cost = min(rows, 100), min(cost, 1000)
		default:
			rows, cost = rows*0.9, cost*0.9
		}
		info.Constraints[i].ArgIndex = len(p.terms)
		p.terms = append(p.terms, its)
	}
	info.IdxNum, t.plans = int64(len(t.plans)), append(t.plans, p)
	info.IdxStr, info.OrderByConsumed = t.describe(p, sent), p.sorted
	info.EstimatedCost, info.EstimatedRows = cost, int64(max(rows, 1))
	return nil
}

// trusts reports whether the table can tell which rows may satisfy a condition.
func (t *virtualTable) trusts(c vtab.Constraint) bool {
	if c.Column < 0 || operators[c.Op] == "" || t.distrusted[c.Column] {
		return false
	}
	switch its := t.Columns[c.Column].Type; {
	case c.Op == vtab.OpISNOTNULL:
		return true
	case c.Op == vtab.OpLIKE, c.Op == vtab.OpGLOB: // they use no collation
		return its.text()
	case its.numeric():
		return true
	default: // the driver does not pass a comparison's collation
		return !t.statement.collates && (c.Op == vtab.OpEQ || its != typeJSON)
	}
}

// sends reports whether the application can apply a condition while it selects by the given column.
func (t *virtualTable) sends(by int, c term) bool {
	switch {
	case by != keyColumn:
		return c.column == by
	case c.column == keyColumn:
		return t.store.Key.Ordered || t.store.Key.Exact && c.op == vtab.OpEQ
	}
	return c.column == t.start || c.column == t.end
}

// choose returns a plan without terms, which selects by the column that reads the fewest rows, and a guess of these.
func (t *virtualTable) choose(terms []term, order []vtab.OrderBy) (best plan, rows float64) {
	rows = 2 * scanCost
	for by, c := range t.Columns {
		// An index lacks the rows for which it is NULL, so a condition must exclude them.
		if by != keyColumn && (c.Source != Index || !slices.ContainsFunc(terms, func(c term) bool { return c.column == by })) {
			continue
		}
		p, n := plan{by: by}, t.guessRows(by, terms)
		ordered := c.Type != typeUnsigned && c.Type != typeJSON && (by != keyColumn || t.store.Key.Ordered && t.start == noColumn)
		if ordered && len(order) == 1 && order[0].Column == by {
			p.sorted, p.backward, n = true, order[0].Desc, n*0.9
		}
		// Without a bound or an order, an index saves little, and fails while it is being built.
		if n < rows && (by == keyColumn || n < scanCost) {
			best, rows = p, n
		}
	}
	return best, rows
}

func (t *virtualTable) guessRows(by int, terms []term) float64 {
	rows := scanCost
	for _, c := range terms {
		switch {
		case !t.sends(by, c), c.op == vtab.OpISNOTNULL:
		case c.op == vtab.OpEQ && c.column == keyColumn:
			rows /= scanCost
		case c.op == vtab.OpEQ && c.column == by:
			rows /= 1e4
		case c.op == vtab.OpEQ:
			rows /= 100
		default:
			rows /= 4
		}
	}
	return rows
}

// describe returns the text that EXPLAIN QUERY PLAN shows.
func (t *virtualTable) describe(p plan, sent []string) string {
	text := " all rows"
	if len(sent) > 0 {
		text = " " + strings.Join(sent, " AND ")
	}
	if p.sorted {
		text += ", ordered by " + Identifier(t.Columns[p.by].Name)
	}
	return text
}

// intervalOf returns the values of a column that may satisfy the plan's terms.
func (p plan) intervalOf(t *Table, column int, operands []driver.Value) (all interval) {
	for i, c := range p.terms {
		if c.column == column {
			all = all.intersect(intervalOf(t.Columns[column].Type, c.op, operands[i]))
		}
	}
	return all
}
