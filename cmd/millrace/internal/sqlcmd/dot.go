// SPDX-License-Identifier: Apache-2.0

package sqlcmd

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strings"

	"github.com/millrace/millrace/cmd/millrace/internal/storesql"
)

const help = `  .tables          list the tables
  .schema [TABLE]  list the columns of one table, or of all
  .help            show this list
  .quit            end the session`

// A commandError is a mistake in a line that begins with a dot.
type commandError struct{ text string }

func (e *commandError) Error() string { return e.text }

func isCommand(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), ".") }

// splitCommand returns the first word of a command, and the rest.
func splitCommand(line string) (name, argument string) {
	name, argument, _ = strings.Cut(strings.TrimRight(strings.TrimSpace(line), "; "), " ")
	return name, strings.TrimSpace(argument)
}

// execute runs a statement, or a command that has a result.
func execute(ctx context.Context, db *storesql.DB, text string) (*storesql.Result, error) {
	if !isCommand(text) {
		return db.Query(ctx, text)
	}
	name, argument := splitCommand(text)
	if name != ".schema" && (name != ".tables" || argument != "") {
		return nil, &commandError{fmt.Sprintf("unknown command %.100q: want .tables, .schema or a statement", strings.TrimSpace(text))}
	}
	tables, err := db.Tables(ctx)
	switch {
	case err != nil:
		return nil, err
	case name == ".tables":
		return listTables(tables), nil
	case argument == "":
		return listColumns(tables...), nil
	}
	for _, t := range tables {
		if strings.EqualFold(t.Name, strings.Trim(argument, `"'`)) {
			return listColumns(t), nil
		}
	}
	return nil, &commandError{fmt.Sprintf("there is no table %.100s: see .tables", argument)}
}

func listTables(tables []*storesql.Table) *storesql.Result {
	result := &storesql.Result{Columns: []string{"table", "kind"}}
	for _, t := range tables {
		result.Rows = append(result.Rows, []driver.Value{storesql.Identifier(t.Name), t.Kind()})
	}
	return result
}

func listColumns(tables ...*storesql.Table) *storesql.Result {
	result := &storesql.Result{Columns: []string{"table", "column", "type", "source"}}
	for _, t := range tables {
		for _, c := range t.Columns {
			source := string(c.Source)
			if c.Hidden {
				source += ", hidden"
			}
			result.Rows = append(result.Rows, []driver.Value{storesql.Identifier(t.Name), storesql.Identifier(c.Name), c.TypeName(), source})
		}
	}
	return result
}
